// The simulation strikes the steps of every operation, but models Temporal. Those that change the primary also meet the real one.
import { CHANGE_PRIMARY, describeScenes } from './runbook-suite.js';
import { scenesOf } from './scenes.js';

describeScenes(scenesOf('replicated').filter(({ request, brief }) => !brief && CHANGE_PRIMARY.includes(request.input.kind)));
