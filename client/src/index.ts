// Everything here is a promise to the users of `@holdfast/client` and `holdfast/client`: scripts/check-compatibility.mjs guards the names.
export { HoldfastClient, type ClientOptions } from './holdfast-client.js';
export { HoldfastError, type Problem } from './holdfast-error.js';
export type { EventOptions, ServerEvent } from './events.js';
export type { RequestOptions, Schemas } from './routes.js';
export type { components, EngineName, paths } from './schema.generated.js';
export { fetchTransport, type Transport } from './transport.js';
export type { WaitOptions } from './waiting.js';
