import { accept, type Decision } from '../kernel/decision.js';
import { unknownHost, type HostRefusalCode } from './host.decide.js';
import { ipAddressOf, type Host, type HostEvent, type HostProblemCode, type HostRotationEvent, type RegisteredHost } from './host.state.js';

/** SSH keys were not replaced, or not completely. Holdfast can still log in, and the message says what to do. */
export class KeysNotReplaced extends Error {
  override readonly name = 'KeysNotReplaced';
  constructor(
    readonly code: 'rotation-running' | 'keys-not-replaceable' | 'keys-not-replaced' | 'former-key-accepted' | HostProblemCode,
    message: string,
  ) {
    super(message);
  }
}

/** The lock of a rotation is on the server, where it ends with the connection. */
export const decideRecordRotation = (host: Host, event: HostRotationEvent): Decision<HostEvent, HostRefusalCode> =>
  host.status === 'registered' ? accept<HostEvent>(event) : unknownHost();

/** Whether `through` may be the jump host of `host`, under whatever name. */
export const jumpsThrough = (host: RegisteredHost, through: RegisteredHost): boolean => host.jumpFingerprint === through.fingerprint;

/** Whether one server is registered twice. Copies of an image share their host key too, but no address. */
export const isTwinOf = (one: RegisteredHost, other: RegisteredHost): boolean =>
  one.fingerprint === other.fingerprint && addressesOf(one).some((address) => addressesOf(other).includes(address));

const addressesOf = (host: RegisteredHost): string[] => [ipAddressOf(host), ...(host.networks ?? [])];
