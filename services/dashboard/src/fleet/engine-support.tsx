// What the wizard says about previews, and about engines that are no longer maintained.
import { Alert, Badge, Checkbox, Text } from '@mantine/core';
import type { ReactNode } from 'react';
import { faultOf, type Schemas } from '../api/client.js';
import { useUrlState } from '../parts/page.js';

type Engine = Schemas['EngineList']['items'][number];
type Choice = Pick<Schemas['DeployClusterBody'], 'mode' | 'replication' | 'preview'> & { readonly version: string };

const TESTED = 'Tested';

export const isBuilt = (standing: Schemas['Standing'] | undefined): boolean => standing === 'works' || standing === 'preview';

export const needsPreview = ({ support }: Engine, { version, mode, replication }: Choice): boolean =>
  support?.[version]?.needsPreview.some((choice) => choice === mode || choice === replication) === true;

export const isUnmaintained = ({ support, versions }: Engine): boolean => versions.every((version) => support?.[version]?.unmaintained !== undefined);

/** For the card of an engine, which stands for its default version. */
export const SupportBadges = ({ engine }: { engine: Engine }): ReactNode => {
  const { untested = [], standIn, unmaintained } = engine.support?.[engine.defaultVersion] ?? {};
  const standing = engine.modes.length === 0 || standIn !== undefined ? 'Preview' : untested.length > 0 ? 'Partly preview' : TESTED;
  const outdated = isUnmaintained(engine) ? 'No longer maintained' : `Version ${engine.defaultVersion} is unmaintained`;
  const labels = unmaintained === undefined ? [standing] : [...(standing === TESTED ? [] : [standing]), outdated];
  return labels.map((label) => (
    <Badge component="span" key={label} color={label === TESTED ? 'green' : 'yellow'} style={{ cursor: 'inherit' }}>
      {label}
    </Badge>
  ));
};

export const SupportNotice = ({ engine, input, error }: { engine: Engine; input: Choice; error: unknown }): ReactNode => {
  const [, change] = useUrlState();
  const { unmaintained, untested = [], standIn } = engine.support?.[input.version] ?? {};
  const name = `${engine.title} ${input.version}`;
  return (
    <>
      {unmaintained !== undefined && (
        <Alert color="yellow" title={`${name} is no longer maintained`}>
          {unmaintained.reason} Use {unmaintained.instead} instead.
        </Alert>
      )}
      {standIn !== undefined && (
        <Text size="xs" c="dimmed">
          {name} was tested on {standIn}.
        </Text>
      )}
      {untested.length > 0 && (
        <Text size="xs" c="dimmed">
          Not tested on a real server of {name}: {untested.join(', ')}.
        </Text>
      )}
      {needsPreview(engine, input) && (
        <Checkbox
          label="Deploy this preview"
          description="It follows the vendor’s documentation, and is only partly tested."
          checked={input.preview === true}
          error={faultOf(error, 'preview') === undefined ? undefined : 'Select this to continue, or choose another version or topology.'}
          onChange={({ target }) => change({ preview: target.checked ? 'yes' : undefined })}
        />
      )}
    </>
  );
};
