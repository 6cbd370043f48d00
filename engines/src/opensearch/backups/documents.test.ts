import { expect, it } from '@jest/globals';
import { restoreOf } from '../../kit/node-output.test-support.js';
import { fetchDocument } from './documents.js';

const NAME = 'aliases.json';
const fetchRecordedAs = (bytes: number): Promise<unknown> => fetchDocument(restoreOf('opensearch', { name: NAME, bytes }, [Buffer.from('{"a":1}')]), NAME);

it('downloads a document of the recorded size', () => expect(fetchRecordedAs(7)).resolves.toEqual({ a: 1 }));

it('stops reading a document that is larger', () => expect(fetchRecordedAs(6)).rejects.toThrow('more than 6 bytes'));
