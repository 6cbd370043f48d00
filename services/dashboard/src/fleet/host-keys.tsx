import { Alert, Checkbox, NativeSelect, Textarea } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import { answer, api, type Schemas } from '../api/client.js';
import { useChange } from '../api/live.js';
import { FormButton } from '../parts/form-button.js';

type Wishes = Schemas['RotateHostKeysBody'];

const CHOICES = [
  { value: 'remove', label: 'Remove it from the server' },
  { value: 'keep', label: 'Keep it there, for people who use it' },
];

export const RotateKeys = ({ host: { id, jump } }: { host: Schemas['Host'] }): ReactNode => {
  const [notices, setNotices] = useState<readonly string[]>([]);
  const send = async (body: Wishes): Promise<void> =>
    setNotices((await answer(api.POST('/v1/hosts/{host}/rotate-keys', { params: { path: { host: id } }, body }))).notices);
  const rotate = useChange(send, ['hosts']);
  const submit = (form: (name: string) => string): Wishes => ({
    suppliedKey: form('suppliedKey') === 'keep' ? 'keep' : 'remove',
    hostKey: form('hostKey') !== '',
    privateKey: form('privateKey') === '' ? undefined : `${form('privateKey')}\n`,
    jumpPrivateKey: form('jumpPrivateKey') === '' ? undefined : `${form('jumpPrivateKey')}\n`,
  });
  const secret = { rows: 1, autoComplete: 'off', spellCheck: false };
  return (
    <>
      <FormButton
        label="Rotate keys"
        title={`Rotate the keys of ${id}`}
        verb="Rotate"
        permission="host.write"
        change={rotate}
        submit={submit}
        hint="Holdfast logs in with a new SSH key from now on. The server keeps serving."
      >
        <NativeSelect name="suppliedKey" label="If you supplied the present key" data={CHOICES} />
        <Checkbox name="hostKey" label="Also replace its host keys" description="Everyone who has pinned them gets a warning from SSH." />
        <Textarea name="privateKey" label="Private key" description="One that the server already accepts. By default, Holdfast makes one." {...secret} />
        {jump && <Textarea name="jumpPrivateKey" label="Jump host key" description="One that it already accepts. By default, its key stays." {...secret} />}
      </FormButton>
      {notices.length > 0 && (
        <Alert color="green" title="The key is replaced" maw={360} withCloseButton closeButtonLabel="Dismiss" onClose={() => setNotices([])}>
          {notices.join(' ')}
        </Alert>
      )}
    </>
  );
};
