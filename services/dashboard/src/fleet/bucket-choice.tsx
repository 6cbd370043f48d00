import { PasswordInput, SimpleGrid, TextInput } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import { faultOf } from '../api/client.js';
import { describeEngine } from '../clusters/engines.js';
import { Section } from '../parts/page.js';

const FIELDS = {
  bucket: { label: 'Bucket', placeholder: 's3://bucket/prefix' },
  bucketEndpoint: { label: 'S3 endpoint', placeholder: 'Amazon’s' },
  bucketRegion: { label: 'Region of the bucket', placeholder: 'us-east-1' },
  bucketKeyId: { label: 'Access key id' },
  bucketSecret: { label: 'Secret access key' },
} as const;

export const BUCKET_CHOICES = Object.keys(FIELDS) as (keyof typeof FIELDS)[];

type Values = { readonly [Name in keyof typeof FIELDS]?: string };

/** The bucket of an engine that needs one. Unlike the other choices it is not kept in the address, because it has a secret. */
export const useBucketChoice = (engine: string): { values: Values; section: (error: unknown) => ReactNode } => {
  const [values, setValues] = useState<Values>({});
  if (describeEngine(engine)?.peers?.needsBucket !== true) return { values: {}, section: () => undefined };
  const section = (error: unknown): ReactNode => (
    <Section title="Bucket for the data">
      <SimpleGrid cols={{ base: 1, xs: 2 }}>
        {BUCKET_CHOICES.map((name) => {
          const Input = name === 'bucketSecret' ? PasswordInput : TextInput;
          const set = (text: string): void => setValues({ ...values, [name]: text.trim() || undefined });
          return (
            <Input
              key={name}
              {...FIELDS[name]}
              autoComplete="off"
              value={values[name] ?? ''}
              error={faultOf(error, name)}
              onChange={({ target }) => set(target.value)}
            />
          );
        })}
      </SimpleGrid>
    </Section>
  );
  return { values, section };
};
