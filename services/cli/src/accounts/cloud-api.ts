import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';

/** A cloud may have to be asked in each of its regions, and takes minutes to delete a server. */
const CLOUD_MS = 300_000;

/** A client for the routes that ask a cloud. */
export const cloudApi = (context: CliContext): HoldfastApi => new HoldfastApi(context, CLOUD_MS, { text: 'Waiting for the cloud …', afterMs: 5_000 });
