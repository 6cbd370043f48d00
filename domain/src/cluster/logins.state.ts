import { withAuthorityReplaced } from './authority.js';
import { joinCaptureObjects, NO_CAPTURE_OBJECTS, withoutChangeCapture } from './change-capture.js';
import { loginOf, LOGINS } from './logins.js';
import type { ClusterLifeEvent } from './cluster.events.js';
import type { ClusterShape } from './cluster.shape.js';
import { evolveUserPasswords, type UserPassword } from './user-passwords.js';

/** Folds a fact about logins, the CA or change data capture into the cluster. */
export const evolveLogins = <C extends ClusterShape & { readonly userPasswords?: readonly UserPassword[] }>(cluster: C, event: ClusterLifeEvent): C => {
  switch (event.type) {
    case 'CredentialsRotated': {
      const { clusterId: _, login, ...rotated } = event.data;
      return { ...cluster, logins: { ...cluster.logins, [login]: rotated } };
    }
    case 'CredentialsRetired': {
      const { user, reference } = loginOf(cluster, event.data.login);
      return { ...cluster, logins: { ...cluster.logins, [event.data.login]: { user, reference } } };
    }
    case 'PasswordRotationBegun':
      return { ...cluster, passwordRotation: { id: event.data.id, isUnfinished: true } };
    case 'PasswordRotationFinished':
      return { ...cluster, ...(cluster.passwordRotation && { passwordRotation: { id: cluster.passwordRotation.id } }) };
    case 'AuthorityAnnounced': {
      const { clusterId: _, ...nextAuthority } = event.data;
      return { ...cluster, nextAuthority };
    }
    case 'AuthorityReplaced':
      return withAuthorityReplaced(cluster);
    case 'SqlObjectChanged':
    case 'UserPasswordsChecked':
      return { ...cluster, userPasswords: evolveUserPasswords(cluster.userPasswords, event) };
    default:
      return evolveCapture(cluster, event);
  }
};

const evolveCapture = <C extends ClusterShape>(cluster: C, event: ClusterLifeEvent): C => {
  const { changeCapture, logins } = cluster;
  switch (event.type) {
    case 'ChangeCaptureEnabled': {
      const cdc = logins?.cdc ?? { user: LOGINS.cdc.user, reference: event.data.reference };
      return { ...cluster, logins: { ...logins, cdc }, changeCapture: joinCaptureObjects(changeCapture ?? NO_CAPTURE_OBJECTS, event.data) };
    }
    case 'ChangeCaptureDisabled':
      return withoutChangeCapture(cluster);
    case 'CaptureSlotDropped':
      return {
        ...cluster,
        ...(changeCapture && { changeCapture: { ...changeCapture, slots: changeCapture.slots.filter(({ name }) => name !== event.data.slot) } }),
      };
    default:
      return cluster;
  }
};
