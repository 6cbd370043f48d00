import { randomUUID } from 'node:crypto';
import {
  ALERT_SETTINGS_FOLD,
  ALERTS_FOLD,
  alertSettingsStream,
  alertsStream,
  CONTROL_PLANE,
  decideOwnAlert,
  DEFAULT_PROJECT,
  ruleIn,
  type AlertDescription,
  type EventStore,
} from '@holdfast/domain';

/** Raises an alert about Holdfast itself. Resolves it if nothing is found, or the default project has switched its rule off. */
export const reportOwnAlert = async (store: EventStore, cause: string, found: AlertDescription | undefined, now: Date): Promise<void> => {
  const stream = alertsStream(CONTROL_PLANE.id);
  const settings = found && (await store.readState(alertSettingsStream(DEFAULT_PROJECT), ALERT_SETTINGS_FOLD))?.state;
  const isOff = found !== undefined && settings !== undefined && !ruleIn(settings, found.rule).enabled;
  const known = await store.readState(stream, ALERTS_FOLD);
  const events = decideOwnAlert(known?.state ?? ALERTS_FOLD.initial, cause, isOff ? undefined : found, now);
  const facts = events.map((event) => ({ id: randomUUID(), ...event, schemaVersion: 1, meta: { actor: 'system:alerts', correlationId: stream } }));
  if (facts.length > 0) await store.append(stream, known?.last.version ?? 'no-stream', facts);
};
