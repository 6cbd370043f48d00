import { expect, it } from '@jest/globals';
import { restoreOf } from '../../kit/node-output.test-support.js';
import { SOFTWARE } from '../layout.js';
import { fetchManifest } from './restore.js';

const fetchRecordedAs = (bytes: number): Promise<unknown> =>
  fetchManifest(restoreOf(SOFTWARE, { name: 'manifest.json', bytes }, [Buffer.from('{"access":[]}')]));

it('downloads a manifest of the recorded size', () => expect(fetchRecordedAs(13)).resolves.toEqual({ access: [] }));

it('stops reading a manifest that is larger', () => expect(fetchRecordedAs(12)).rejects.toThrow('more than 12 bytes'));
