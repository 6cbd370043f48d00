import { CliFailure, EXIT } from '../problem.js';

/** A place in a cluster file. Lines and columns count from 1, and are absent for the file as a whole. */
export interface Place {
  readonly file: string;
  readonly line?: number;
  readonly column?: number;
}

/** What is wrong at a place. It never quotes the line, which may hold a secret. */
export interface FileFault extends Place {
  /** Relative to the cluster, such as `databases.1.owner`. */
  readonly field?: string;
  readonly code: string;
  readonly detail: string;
  /** A node, worker or cloud did not answer, so the file may be right. */
  readonly retryable?: true;
}

/** As many as the API reports for one request. */
const FAULTS_MAX = 100;

export const showPlace = ({ file, line, column }: Place): string => (line === undefined ? file : `${file}:${line}:${column ?? 1}`);

/** `FILE:LINE:COLUMN: field: detail`, which editors can follow. */
export const showFault = (fault: Partial<Place> & { readonly field?: string; readonly detail: string }): string => {
  const { file, field, detail } = fault;
  return [...(file === undefined ? [] : [showPlace({ ...fault, file })]), ...(field === undefined ? [] : [field]), detail].join(': ');
};

export const invalidFiles = (faults: readonly FileFault[]): CliFailure =>
  refusedFor('invalid-file', 'The cluster file is invalid, so nothing was done', faults);

export const areRetryable = (faults: readonly FileFault[]): boolean => faults.length > 0 && faults.every(({ retryable }) => retryable);

const RETRY = 'The file was not found to be wrong. Repeat the command later.';

export const refusedFor = (code: string, title: string, faults: readonly FileFault[]): CliFailure => {
  const errors = faults.slice(0, FAULTS_MAX);
  const more = faults.length > errors.length ? `Only the first ${errors.length} of ${faults.length} errors are shown.` : undefined;
  const problem = { title, code, detail: errors.map(showFault).join('\n'), errors };
  return areRetryable(faults) ? new CliFailure(EXIT.refused, { ...problem, retryable: true }, RETRY) : new CliFailure(EXIT.refused, problem, more);
};
