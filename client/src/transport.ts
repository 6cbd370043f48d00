/**
 * Sends one HTTP request, follows no redirect, and resolves when the response's headers have arrived. The signal also ends the body.
 * If it is certain that nothing was sent, it rejects with an error that has `notSent: true`.
 */
export type Transport = (request: {
  readonly method: string;
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | undefined;
  readonly signal: AbortSignal;
}) => Promise<{
  readonly status: number;
  /** Takes a name in lower case. */
  readonly header: (name: string) => string | undefined;
  readonly body: AsyncIterable<Uint8Array>;
}>;

/** Codes with which Node.js fails before it has a connection. Browsers do not say why a request failed. */
const NOT_CONNECTED = /^(?:ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT)$|CERT|^UNABLE_TO_VERIFY/;

export const fetchTransport: Transport = async ({ url, ...request }) => {
  // A redirect would turn a POST into a GET, whose success would pass for that of the change.
  const response = await fetch(url, { ...request, cache: 'no-store', redirect: 'manual' }).catch((error: Error) => {
    const { code = '', message = '', syscall } = (error.cause ?? {}) as { code?: string; message?: string; syscall?: string };
    const why = code === 'ECONNREFUSED' ? 'connection refused' : message || error.message;
    throw Object.assign(new Error(why, { cause: error }), { notSent: syscall === 'connect' || NOT_CONNECTED.test(code) });
  });
  return { status: response.status, header: (name) => response.headers.get(name) ?? undefined, body: chunksOf(response) };
};

/** Not all browsers can iterate over a stream. */
async function* chunksOf({ body }: Response): AsyncGenerator<Uint8Array> {
  if (body === null) return;
  const reader = (body as ReadableStream<Uint8Array>).getReader();
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) yield chunk.value;
}
