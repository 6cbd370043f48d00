import type { StepContext } from './activity-context.js';

/** What move-endpoint needs to take an endpoint off a machine of its own. */
export interface ConversionActivities {
  /** Returns once nobody in the node's network answers for the address. */
  awaitFreeAddress(context: StepContext, address: string, nodeId: string): Promise<void>;
  /**
   * Destroys the machine that the endpoint had, or gives it up with a notice if it does not answer. Fact EndpointReleased.
   * @param known `lost`: it is given up without being asked
   */
  freeEndpointMachine(context: StepContext, known?: 'lost'): Promise<{ readonly notice?: string }>;
}
