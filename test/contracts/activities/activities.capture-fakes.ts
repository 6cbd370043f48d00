import { joinCaptureObjects, missingCaptureObjects, NO_CAPTURE_OBJECTS, type CaptureObjects, type ChangeCapture } from '@holdfast/domain';
import type { Scene } from './activities.harness.js';
import type { Call } from './activities.stages.js';

/** What a primary has of change data capture. */
export interface FakeCapture extends ChangeCapture {
  passwords: readonly string[];
  objects: CaptureObjects;
}

/** The database `missing` does not exist, and the slot `busy` has a consumer. */
export const fakeCapture = (): FakeCapture => ({
  passwords: [],
  objects: NO_CAPTURE_OBJECTS,
  whyNot: async (_, { slots }) => (slots.some(({ database }) => database === 'missing') ? 'There is no database missing.' : undefined),
  async enable(_, logins, wanted) {
    this.passwords = logins.map(({ password }) => password);
    this.objects = joinCaptureObjects(this.objects, wanted);
    return {};
  },
  async drop(_, objects) {
    this.objects = missingCaptureObjects(this.objects, objects);
  },
  async disable() {
    this.passwords = [];
    this.objects = NO_CAPTURE_OBJECTS;
  },
  async read() {
    const slots = this.objects.slots.map((slot) => ({ ...slot, isActive: slot.name === 'busy', retainedBytes: 0, isLost: false, survivesFailover: true }));
    return { ...this.objects, slots };
  },
});

export const slotsNamed = (...names: readonly string[]): CaptureObjects => ({
  publications: [],
  slots: names.map((name) => ({ name, database: 'app', plugin: 'pgoutput' })),
});

/** Capture is on, with the slots `idle` and `busy`. */
export const capturing = async (scene: Scene): Promise<void> => {
  await scene.serving();
  const [objects, reference] = [slotsNamed('idle', 'busy'), `cluster/${scene.clusterId}/cdc`];
  await scene.write([{ type: 'ChangeCaptureEnabled', data: { clusterId: scene.clusterId, reference, ...objects } }]);
  await scene.run((a, c) => a.enableCapture(c, objects));
};

export const CAPTURE_ACTIVITIES = [
  ['preflightCapture', capturing, ((a, c) => a.preflightCapture(c, slotsNamed('new'))) satisfies Call, []],
  ['enableCapture', capturing, ((a, c) => a.enableCapture(c, slotsNamed('new'))) satisfies Call, []],
  ['withdrawCapture', capturing, ((a, c) => a.withdrawCapture(c, slotsNamed('idle'))) satisfies Call, []],
  ['disableCapture', capturing, ((a, c) => a.disableCapture(c)) satisfies Call, []],
  ['preflightSlotDrop', capturing, ((a, c) => a.preflightSlotDrop(c, 'idle', false)) satisfies Call, []],
  ['dropCaptureSlot', capturing, ((a, c) => a.dropCaptureSlot(c, 'idle')) satisfies Call, []],
  ['recordDroppedSlots', capturing, ((a, c) => a.recordDroppedSlots(c, ['idle'])) satisfies Call, []],
] as const;
