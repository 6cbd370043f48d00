import { dirname, join } from 'node:path';
import { readFileSync } from 'node:fs';
import { expect, it } from '@jest/globals';
import { isThere, repository, repositoryFiles } from './repository-files.js';

const withoutCode = (text: string): string => text.replaceAll(/```[\s\S]*?```/g, '');

/** As GitHub derives them from the headings. */
const anchorsOf = (page: string): string[] =>
  [...withoutCode(readFileSync(join(repository, page), 'utf8')).matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replaceAll(/\]\([^)]*\)|[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );

it('pages link only to headings that are there', () => {
  const links = repositoryFiles()
    .filter(({ path }) => path.endsWith('.md'))
    .flatMap(({ path, text }) =>
      [...withoutCode(text).matchAll(/\]\(([^):\s#]+\.md)?#([^)]+)\)/g)].map(([, file, anchor = '']) => ({
        from: path,
        page: file === undefined ? path : join(dirname(path), file),
        anchor,
      })),
    );
  expect(links.length).toBeGreaterThan(0);
  expect(links.filter(({ page, anchor }) => !isThere(page) || !anchorsOf(page).includes(anchor))).toEqual([]);
});

it('messages and comments name only pages and headings that are there', () => {
  const named = repositoryFiles()
    .filter(({ path }) => !path.endsWith('.md'))
    .flatMap(({ path, text }) => [...text.matchAll(/\b(docs\/[\w./-]+\.md)(?:#([\w-]+))?/g)].map(([, page = '', anchor]) => ({ from: path, page, anchor })));
  expect(named.length).toBeGreaterThan(0);
  expect(named.filter(({ page, anchor }) => !isThere(page) || (anchor !== undefined && !anchorsOf(page).includes(anchor)))).toEqual([]);
});
