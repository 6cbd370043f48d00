import type { CaptureObjects } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';

/** The engine's activities for change data capture. They act on the primary, and throw `primary-lost` if a replica could take over from it. */
export interface CaptureCalls {
  /** Throws `capture-refused` if the objects cannot be created. Returns those that do not exist yet. */
  preflightCapture(context: StepContext, wanted: CaptureObjects): Promise<{ absent: CaptureObjects }>;
  /** Creates the login and the objects. Returns the reference of the login's password, which is this operation's own unless capture is on already. */
  enableCapture(context: StepContext, wanted: CaptureObjects): Promise<{ reference: string; notice?: string }>;
  /** Undoes `enableCapture`: drops the objects, and the login unless capture is on. Skips a primary that is lost. */
  withdrawCapture(context: StepContext, created: CaptureObjects): Promise<{ readonly notice: string } | undefined>;
  /** Removes the login, the recorded publications and all consumers' slots. */
  disableCapture(context: StepContext): Promise<void>;
  /** Throws `unknown-slot`, or `slot-active` if a consumer is connected and `force` is false. */
  preflightSlotDrop(context: StepContext, name: string, force: boolean): Promise<void>;
  dropCaptureSlot(context: StepContext, name: string): Promise<void>;
  /** After an interrupted removal: fact CaptureSlotDropped for each of these slots that is gone. Passes over a primary that does not answer. */
  recordDroppedSlots(context: StepContext, names: readonly string[]): Promise<{ readonly notice: string }>;
}
