import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { text } from 'node:stream/consumers';
import { MEMBER, MEMBER_PORTS } from './layout.js';

export interface Answer {
  /** 0 if there was no answer. `text` is then the reason. */
  readonly status: number;
  readonly text: string;
}

export interface Question {
  readonly address: string;
  readonly part: keyof typeof MEMBER_PORTS;
  readonly path: string;
  /** Makes it a POST. */
  readonly body?: object;
  readonly timeoutMs?: number;
}

export type Ask = (question: Question) => Promise<Answer>;

const ANSWER_MS = 2_500;

/** Sends a request to a part of a member, with this member's certificate. Never throws. */
export const askMember: Ask = async ({ address, part, path, body, timeoutMs = ANSWER_MS }) => {
  const signal = AbortSignal.timeout(timeoutMs);
  try {
    const identity = { ca: readFileSync(MEMBER.authority), cert: readFileSync(MEMBER.certificate), key: readFileSync(MEMBER.key) };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ host: address, port: MEMBER_PORTS[part], path, method: body ? 'POST' : 'GET', agent: false, signal, ...identity }, resolve)
        .on('error', reject)
        .end(body && JSON.stringify(body));
    });
    return { status: response.statusCode ?? 0, text: (await text(response)).trim() };
  } catch (error) {
    return { status: 0, text: signal.aborted ? `no answer within ${timeoutMs / 1000} s` : (error as Error).message };
  }
};

/** Returns undefined if the answer is not JSON, such as an error page. */
export const jsonOf = <T>(answer: Answer): T | undefined => {
  try {
    return JSON.parse(answer.text) as T;
  } catch {
    return undefined;
  }
};
