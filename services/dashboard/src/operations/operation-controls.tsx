import { Modal } from '@mantine/core';
import { useMediaQuery } from '@mantine/hooks';
import { useLocation } from '@tanstack/react-router';
import { createContext, lazy, Suspense, use, useCallback, useEffect, useMemo, useState, type ReactNode } from 'react';
import { ActionButton, ActionItem, type ActionButtonProps } from '../parts/controls.js';
import { declarationOf, titleOf, whyNotAtSite, type OperationWish } from './declarations.js';

const PlanDialog = lazy(async () => ({ default: (await import('./plan-dialog.js')).PlanDialog }));

const OpenDialog = createContext<(wish: OperationWish) => void>(() => {
  throw new Error('An operation was asked for outside the shell.');
});

/** Returns the function that opens the plan dialog of an operation. */
export const useOperationDialog = (): ((wish: OperationWish) => void) => use(OpenDialog);

/** Holds the one plan dialog above all pages, so that it stays open, with its text, whatever happens to the control that opened it. */
export const OperationDialogs = ({ children }: { children: ReactNode }): ReactNode => {
  const [{ wish, isOpen, count }, setDialog] = useState<{ wish?: OperationWish; isOpen: boolean; count: number }>({ isOpen: false, count: 0 });
  const open = useCallback((wanted: OperationWish) => setDialog((before) => ({ wish: wanted, isOpen: true, count: before.count + 1 })), []);
  const close = (): void => setDialog((before) => ({ ...before, isOpen: false }));
  // A link in the dialog, or Back, leaves the page that it belongs to.
  const { pathname } = useLocation();
  useEffect(() => setDialog((before) => ({ ...before, isOpen: false })), [pathname]);
  return (
    <OpenDialog value={open}>
      {children}
      <Dialog opened={isOpen} onClose={close} title={wish === undefined ? '' : titleOf(wish)} size={720}>
        <Suspense>{wish && <PlanDialog key={count} wish={wish} close={close} />}</Suspense>
      </Dialog>
    </OpenDialog>
  );
};

/** A modal dialog that fills the screen of a phone. A click beside it does not close it, which would lose what was typed. */
export const Dialog = (props: { opened: boolean; onClose: () => void; title: string; size?: number; children: ReactNode }): ReactNode => {
  // Mantine looks for the opener only after a field of the dialog has taken the focus.
  const opener = useMemo(() => (props.opened ? focusedControl() : null), [props.opened]);
  useEffect(() => () => opener?.focus({ preventScroll: true }), [opener]);
  return <Modal size={560} {...props} fullScreen={useMediaQuery('(max-width: 36em)')} closeOnClickOutside={false} returnFocus={false} transitionProps={{ duration: 0 }} padding="lg" />;
};

/** For an item of a menu, which is about to close, the menu's button. */
const focusedControl = (): HTMLElement | null => {
  const buttonId = document.activeElement?.closest('[role=menu]')?.getAttribute('aria-labelledby');
  return buttonId == null ? (document.activeElement as HTMLElement | null) : document.getElementById(buttonId);
};

type OperationControl = { readonly wish: OperationWish; readonly whyNot?: string | undefined };

/** A button that opens the plan dialog. Its label is the wish's verb, unless it has children. */
export const OperationButton = ({ wish, whyNot, children = wish.verb, ...props }: OperationControl & Omit<ActionButtonProps, 'permission'>): ReactNode => {
  const open = useOperationDialog();
  const guard = { permission: declarationOf(wish.command).permission, whyNot: whyNotAtSite(wish) ?? whyNot };
  return <ActionButton variant="default" {...props} {...guard} onClick={() => open(wish)}>{children}</ActionButton>;
};

/** As OperationButton, in a MoreMenu. A standby's menus leave out what only its source can do. */
export const OperationItem = ({ wish, whyNot }: OperationControl): ReactNode => {
  const open = useOperationDialog();
  const [{ permission }, ofSite] = [declarationOf(wish.command), whyNotAtSite(wish)];
  if (ofSite !== undefined && wish.cluster?.standby !== undefined) return null;
  return <ActionItem permission={permission} whyNot={ofSite ?? whyNot} color={wish.destroys && 'red'} onClick={() => open(wish)}>{wish.verb}</ActionItem>;
};
