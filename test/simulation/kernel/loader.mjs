// Loads TypeScript with swc, as jest does here. The API needs decorators, which tsx leaves off under the root's tsconfig.json.
import { existsSync, readFileSync } from 'node:fs';
import { enableCompileCache, registerHooks } from 'node:module';
import process from 'node:process';
import { fileURLToPath, URL } from 'node:url';
import { transformSync } from '@swc/core';

/** @type {import('@swc/core').JscConfig} */
const jsc = { parser: { syntax: 'typescript', decorators: true }, transform: { legacyDecorator: true }, target: 'es2023' };

enableCompileCache(fileURLToPath(new URL('../../../node_modules/.cache/simulation', import.meta.url)));
registerHooks({
  resolve: (specifier, context, next) => {
    if (!specifier.startsWith('.') || !context.parentURL?.endsWith('.ts')) return next(specifier, context);
    const source = new URL(specifier.replace(/\.js$/, '.ts'), context.parentURL);
    return existsSync(source) ? { url: source.href, shortCircuit: true } : next(specifier, context);
  },
  load: (url, context, next) => {
    if (!url.endsWith('.ts')) return next(url, context);
    const filename = fileURLToPath(url);
    const { code } = transformSync(readFileSync(filename, 'utf8'), { filename, jsc, swcrc: false, sourceMaps: process.sourceMapsEnabled && 'inline' });
    return { format: 'module', source: code, shortCircuit: true };
  },
});
