export interface BundleSource {
  /** An entry file other than the product's own. */
  readonly workflowsPath?: string;
  /** A module that exports `failureConverter`. Without one, Temporal's default converter is used, which does not encrypt messages. */
  readonly failureConverterPath?: string;
}

/** The workflows' code for Temporal's sandbox, bundled from the sources. Throws when it imports a nondeterministic module. */
export const bundleWorkflows: (options?: BundleSource) => Promise<string>;

/** Writes the bundle atomically and returns its length in characters. */
export const writeWorkflowBundle: (file: string, options?: BundleSource) => Promise<number>;
