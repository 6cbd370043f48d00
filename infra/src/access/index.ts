export * from './members.js';
export { Sessions, type Browser, type SessionHolder, type SessionListing } from './sessions.js';
export { ApiTokens, isDatabaseUnavailable, type AuthenticatedToken, type NewToken, type RepeatableRequest, type TokenCreation, type TokenDatabase, type TokenListing } from './tokens.js';
export * from './device-logins.js';
export * from './recorded-responses.js';
export * from './recovered-access.js';
