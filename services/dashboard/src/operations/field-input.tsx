import { MINUTE_MS } from '@holdfast/domain/grammar';
import { Checkbox, NativeSelect, NumberInput, Textarea, TextInput } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api } from '../api/client.js';
import { useLive } from '../api/live.js';
import { useBackups } from '../backups/backups.js';
import { RestoreTime } from '../backups/restore-time.js';
import { isPrimary } from '../clusters/wishes.js';
import { inWords, Sentence, showBytes, showTime } from '../parts/format.js';
import { readDuration, readLocalTime } from '../parts/grammar.js';
import { ReadInput } from '../parts/read-input.js';
import type { WishCluster } from './declarations.js';
import { errorAt, type ShownField } from './fields.js';

export interface FieldProps {
  readonly field: ShownField;
  readonly cluster: WishCluster | undefined;
  readonly value: unknown;
  /** The refusal of the plan or the request. */
  readonly refusal: unknown;
  /** Gets undefined for an empty input, which leaves the choice to the API. */
  readonly change: (value: unknown) => void;
}

const describe = (...parts: (string | false | undefined)[]): ReactNode => {
  const text = parts.filter(Boolean).join(' ');
  return text === '' ? undefined : <Sentence>{text}</Sentence>;
};

const linesOf = (text: string): string[] => text.split('\n').flatMap((line) => line.trim() || []);
const pairsOf = (text: string): unknown =>
  Object.fromEntries(linesOf(text).map((line) => [line.split('=')[0]?.trim(), line.split('=').slice(1).join('=').trim()]));

/** The input for one field of an operation. */
export const FieldInput = (props: FieldProps): ReactNode => {
  const { field, cluster, value, refusal, change } = props;
  const { label, hint, fallback, example, declared, pick, choices } = field;
  const unit = declared.type === 'duration' && 'Enter minutes, or a duration such as 1h30m.';
  const description = describe(hint, unit, fallback !== undefined && `Default: ${fallback}.`);
  const common = { label, description, error: describe(errorAt(refusal, field)), required: declared.required };
  if (cluster !== undefined && pick === 'time')
    return <RestoreTime {...common} {...{ refusal, change }} clusterId={cluster.id} value={value as string | undefined} />;
  if (pick === 'past-time') {
    const inZone = `${label} (${Intl.DateTimeFormat().resolvedOptions().timeZone})`;
    return <ReadInput {...common} label={inZone} placeholder="2026-11-21 12:00:01, or 10 minutes ago" read={readLocalTime} change={change} />;
  }
  if (cluster !== undefined && pick === 'backup') return <BackupChoice {...props} clusterId={cluster.id} />;
  if (pick === 'size') return <SizeChoice {...props} />;
  if (cluster !== undefined && pick !== undefined) {
    return <Choice {...props} options={cluster.nodes.filter((node) => pick === 'node' || !isPrimary(node)).map(({ name }) => [name, name])} />;
  }
  if (choices !== undefined) return <Choice {...props} options={Object.entries(choices).flatMap(([each, text]) => (text === false ? [] : [[each, text]]))} />;
  const typed = { ...common, placeholder: example, autoComplete: 'off', spellCheck: false };
  const lines = (text: string | undefined, read: (text: string) => unknown): ReactNode => (
    <Textarea
      {...typed}
      rows={declared.exact === true ? 10 : 2}
      defaultValue={text}
      onChange={({ target }) => change(target.value.trim() === '' ? undefined : read(target.value))}
    />
  );
  switch (declared.type) {
    case 'flag':
      return <Checkbox {...common} checked={value === true} onChange={({ target }) => change(target.checked || undefined)} />;
    case 'choice':
      return <Choice {...props} options={(declared.of ?? []).map((each) => [String(each), inWords(String(each))])} />;
    case 'number':
      return (
        <NumberInput
          {...typed}
          hideControls
          defaultValue={value as number | undefined}
          onChange={(given) => change(given === '' ? undefined : Number(given))}
        />
      );
    case 'duration':
      return (
        <ReadInput
          {...common}
          defaultValue={typeof value === 'number' ? value / MINUTE_MS : ''}
          read={(text) => readDuration(text, MINUTE_MS)}
          change={change}
        />
      );
    case 'text':
      return <TextInput {...typed} value={(value as string | undefined) ?? ''} onChange={({ target }) => change(target.value || undefined)} />;
    case 'secret':
      // A password field would drop the line breaks of a certificate or a file.
      if (declared.exact === true || declared.description.includes('PEM')) return lines(value as string | undefined, String);
      return <TextInput {...typed} type="password" onChange={({ target }) => change(target.value || undefined)} />;
    case 'texts':
    case 'networks':
      return lines((value as string[] | undefined)?.join('\n'), linesOf);
    case 'pairs':
      return lines(
        Object.entries(value ?? {})
          .map((pair) => pair.join('='))
          .join('\n'),
        pairsOf,
      );
  }
};

type Option = readonly [value: string, label: string];

/** The default comes first, and leaves the field out of the request. */
export const Choice = ({ field, value, refusal, change, options }: FieldProps & { options: readonly Option[] }): ReactNode => {
  const { label, hint, fallback, declared } = field;
  const usual = options.find(([each]) => each === fallback)?.[1] ?? fallback;
  const first = declared.required === true ? 'Choose one' : usual === undefined ? 'Default' : `${usual} (default)`;
  const others = options.filter(([each]) => each !== fallback).map(([each, text]) => ({ value: each, label: text }));
  return (
    <NativeSelect
      {...{ label, description: describe(hint), error: describe(errorAt(refusal, field)), required: declared.required }}
      data={[{ value: '', label: first }, ...others]}
      value={value === fallback ? '' : String((value as string | number | undefined) ?? '')}
      onChange={({ target }) => change(declared.of?.find((each) => String(each) === target.value) ?? (target.value || undefined))}
    />
  );
};

const BackupChoice = ({ clusterId, ...props }: FieldProps & { clusterId: string }): ReactNode => (
  <Choice {...props} options={useBackups(clusterId).data?.items.map(({ id, at }) => [id, `${showTime(at)} (${id})`]) ?? []} />
);

const SizeChoice = (props: FieldProps): ReactNode => {
  const sizes = useLive({ key: ['sizes'], load: () => answer(api.GET('/v1/catalogue/plans')) }).data?.items ?? [];
  return <Choice {...props} options={sizes.map(({ id, cpuCount, memoryBytes }) => [id, `${id}: ${cpuCount} vCPU, ${showBytes(memoryBytes)} memory`])} />;
};
