import { HOUR_MS } from '@holdfast/domain/grammar';
import type { Command } from 'commander';
import type { components } from '@holdfast/client';
import { HoldfastApi } from '../client/holdfast-api.js';
import { addLeaf, type Leaf, type Running } from '../leaf.js';
import { escapeLine, showBytes } from '../output/format.js';

type Capture = components['schemas']['ChangeCapture'];
type Row = readonly [what: string, value: string];

/** The operations add the group's other commands. */
export const addCaptureCommands = (clusters: Command, running: Running): void => {
  const summary = 'Change data capture: enable, show, drop-slot, disable';
  addLeaf(clusters.command('cdc').summary(summary).description(`${summary}.`), running, showCapture);
};

const showCapture: Leaf<object> = {
  usage: 'show <cluster>',
  summary: 'Show the user and address for capture tools, and the publications and slots or the binary log',
  examples: ['./holdfast clusters cdc show shop', './holdfast clusters cdc show shop --json'],
  run: async (context, [cluster = '']) => {
    const capture = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/cdc', { params: { path: { cluster } } });
    context.document(capture);
    const rows: Row[] = [['Capture', capture.enabled ? 'on' : 'off'], ...(capture.enabled ? rowsOf(capture) : [])];
    context.print(rows.map(([what, value]) => `${what.padEnd(14)}${escapeLine(value)}\n`).join(''));
    const next = capture.enabled
      ? `For the password: ./holdfast credentials show ${cluster} --cdc`
      : `To turn it on: ./holdfast clusters cdc enable ${cluster}`;
    context.say(escapeLine(capture.whyNot ?? capture.problem ?? next));
  },
};

const rowsOf = ({ user = '', address, hosts, survivesFailover, publications = [], slots = [], binaryLog }: Capture): Row[] => [
  ['User', user],
  ['Address', address === undefined ? 'none' : `${address.host}:${address.port}`],
  ...(hosts === undefined ? [] : [['All nodes', `${hosts.join(', ')}: the address can move to any of them`] as const]),
  ['Failover', survivesFailover === true ? 'consumers can resume on the new primary' : 'consumers need a new slot and a new snapshot'],
  ...publications.map(({ name, database }): Row => ['Publication', `${name} in ${database}`]),
  ...slots.map(slotRow),
  ...(binaryLog === undefined ? [] : logRows(binaryLog)),
];

const slotRow = ({ name, database, plugin, isLost, isActive, retainedBytes, problem }: NonNullable<Capture['slots']>[number]): Row => {
  const state = isLost ? 'lost' : `${isActive ? 'active' : 'no consumer'}, retains ${showBytes(retainedBytes)}`;
  return ['Slot', `${name} in ${database} (${plugin}): ${state}${problem === undefined ? '' : `. ${problem}`}`];
};

const logRows = ({ file, offset, position, beginsAfter, retentionMs, sizeBytes, consumerCount, problem }: NonNullable<Capture['binaryLog']>): Row[] => [
  ['Position', `${position} (${file}:${offset})`],
  ['Log', `${showBytes(sizeBytes)}, ${beginsAfter === '' ? 'complete' : `begins after ${beginsAfter}`}`],
  ['Retention', `${Math.round(retentionMs / HOUR_MS)} hours, or less when the disk is nearly full`],
  ['Consumers', problem === undefined ? String(consumerCount) : `${consumerCount}. ${problem}`],
];
