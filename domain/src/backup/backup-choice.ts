export type RepositoryKind = 'local' | 'borg' | 's3';

/** Whose default a repository is. `folder`: that of provider `local`. */
export type DefaultScope = 'project' | 'installation' | 'folder';

/** How a new cluster is backed up, as decided when it was requested. */
export type DefaultBackups =
  | { readonly outcome: 'scheduled'; readonly scope: DefaultScope; readonly kind: RepositoryKind; readonly url: string; readonly hasConfinedNodes?: true }
  /** `inherited`: an undeleted cluster gets the schedules that it had. `off`: the installation schedules none by default. */
  | { readonly outcome: 'inherited' | 'declined' | 'off' }
  /** `cause`: why the cluster cannot use the default that there is. */
  | { readonly outcome: 'no-repository'; readonly cause?: string };
