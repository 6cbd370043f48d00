// Part of a journey's worker. Most of the workflows' bundle is its source map, which Temporal's SDK parses and hashes at every start.
import { Buffer } from 'node:buffer';
import { Worker } from '@temporalio/worker';

const MARK = '//# sourceMappingURL=data:';
const EMPTY = JSON.stringify({ version: 3, file: 'workflow-bundle.js', sources: [], names: [], mappings: '' });

const withoutMap = ({ code }) => ({ code: `${code.slice(0, code.lastIndexOf(MARK))}${MARK}application/json;base64,${Buffer.from(EMPTY).toString('base64')}` });

const create = Worker.create.bind(Worker);
Worker.create = (options) => create({ ...options, workflowBundle: options.workflowBundle && withoutMap(options.workflowBundle) });
