import type { EventSourceMessage } from 'eventsource-parser';

/** Reads the blocks of a stream of server-sent events. Those without data are included, because the API's first block and its heartbeats carry an id. */
export async function* eventBlocks(body: AsyncIterable<Uint8Array>): AsyncGenerator<EventSourceMessage, void> {
  // Loaded here, so that a program that follows no events starts faster.
  const { createParser } = await import('eventsource-parser');
  const decoder = new TextDecoder();
  const blocks: EventSourceMessage[] = [];
  const parser = createParser({ onEvent: (block) => blocks.push({ ...block, data: block.data.replace(/\n$/, '') }) });
  let rest = '';
  for await (const chunk of body) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split(/\r?\n/);
    rest = lines.pop() ?? '';
    // The parser drops a block without data, so each block gets an empty line of data.
    for (const line of lines) parser.feed(line === '' ? 'data:\n\n' : `${line}\n`);
    yield* blocks.splice(0);
  }
}
