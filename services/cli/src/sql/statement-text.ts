import { showDuration } from '../output/format.js';

/** `--json` has the whole text. */
const SHOWN_CHARACTERS_MAX = 120;

export const shortText = (text: string | undefined): string => {
  if (text === undefined) return '(needs the permission query.text)';
  const characters = Array.from(text.replaceAll(/\s+/g, ' ').trim());
  return `${characters.slice(0, SHOWN_CHARACTERS_MAX).join('')}${characters.length > SHOWN_CHARACTERS_MAX ? '…' : ''}`;
};

/** Most statements take less than a millisecond. */
export const showMs = (ms: number): string => (ms < 1_000 ? `${Number(ms.toPrecision(3))} ms` : showDuration(ms));
