import { Code } from '@mantine/core';
import type { ReactNode } from 'react';

/** Invisible characters, and those that reorder a line, would let one name pass for another. */
const escaped = (text: string, invisible: RegExp): string => text.replaceAll(invisible, (character) => `\\u{${Number(character.codePointAt(0)).toString(16)}}`);

/** A name as the server has it. */
export const Name = ({ children = '' }: { children: string | undefined }): ReactNode => (
  <span style={{ overflowWrap: 'anywhere', whiteSpace: 'pre-wrap' }}>{escaped(children, /[\p{Cc}\p{Cf}]/gu)}</span>
);

/** A text of several lines, with its other invisible characters spelled out. */
export const visibleText = (text: string): string => escaped(text, /(?![\n\t\r])[\p{Cc}\p{Cf}]/gu);

const SHORT_CHARACTERS = 160;

/** A long text shows its beginning until it is opened. */
export const QueryText = ({ text }: { text: string | undefined }): ReactNode => {
  if (text === undefined) return 'Hidden: needs the permission query.text';
  const shown = visibleText(text);
  const style = { overflowWrap: 'anywhere', whiteSpace: 'pre-wrap' } as const;
  if (shown.length <= SHORT_CHARACTERS) return <Code style={style}>{shown}</Code>;
  return (
    <details>
      <summary>
        <Code style={style}>{shown.slice(0, SHORT_CHARACTERS)}…</Code>
      </summary>
      <Code style={style}>{shown}</Code>
    </details>
  );
};
