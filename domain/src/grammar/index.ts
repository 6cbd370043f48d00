// How Holdfast reads what people type and bring: see docs/reference/input.md. The API, the command line and the dashboard all import this.
export * from './addresses.js';
export * from './cloud-credentials.js';
export * from './command-name.js';
export * from './connection-url.js';
export * from './engine-search.js';
export * from './internal-events.js';
export * from './json-depth.js';
export * from './names.js';
export * from './quantities.js';
export * from './reading.js';
export * from './s3-location.js';
export * from './shell.js';
export * from './text-file.js';
export * from './time.js';
export * from './money.js';
export * from './week.js';
export * from './wording.js';
