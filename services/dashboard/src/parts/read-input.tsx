import { TextInput, type TextInputProps } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import type { Reading } from './grammar.js';

interface ReadInputProps extends TextInputProps {
  readonly read: (text: string) => Reading<unknown>;
  /** Gets undefined for an empty field, and the text itself if it cannot be read: see `valueOrText`. */
  readonly change: (value: unknown) => void;
}

/** A text field for a time, a duration or a size. A number field would drop the letters of `1h30m` without a word. */
export const ReadInput = ({ read, change, error, ...rest }: ReadInputProps): ReactNode => {
  const [problem, setProblem] = useState<string>();
  const typed = (text: string): void => {
    const reading = text.trim() === '' ? undefined : read(text);
    setProblem(reading?.problem);
    change(reading && (reading.value ?? text));
  };
  return <TextInput {...rest} autoComplete="off" spellCheck={false} error={problem ?? error} onChange={({ target }) => typed(target.value)} />;
};
