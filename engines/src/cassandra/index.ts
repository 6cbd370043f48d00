// For the deploy benchmark, whose script starts servers from the same files.
export { hashOf } from './accounts.js';
export { filesOf, foundingTokens } from './configuration.js';
export { COMPILE, SOURCES } from './installation.js';
