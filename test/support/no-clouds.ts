import { NO_CLOUDS } from './cloud-endpoints.js';

// Runs before every test file, so that no test reaches a vendor.
Object.assign(process.env, NO_CLOUDS);
