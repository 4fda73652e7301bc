/** Dialogs with a title, a form, the equivalent command and buttons. Escape closes them and restores the focus. */
import type { FormEvent, ReactNode } from "react";
import { Dialog as AriaDialog, Heading, Modal, ModalOverlay } from "react-aria-components";
import type { Need } from "../logic/rights";
import { Button } from "./Button";
import { CommandLine } from "./Copy";
import { ErrorNote } from "./ErrorNote";
import { useObstacle } from "./useObstacle";

interface DialogProps {
  title: ReactNode;
  onClose: () => void;
  wide?: boolean;
  /** Whether only its own buttons close the dialog, because its content or its outcome cannot be shown again. */
  sticky?: boolean;
  children: ReactNode;
}

export function Dialog({ title, onClose, wide, sticky = false, children }: DialogProps) {
  return (
    <ModalOverlay
      className="veil"
      isOpen
      isDismissable={!sticky}
      isKeyboardDismissDisabled={sticky}
      onOpenChange={(open) => !open && onClose()}
    >
      <Modal className={wide ? "modal wide" : "modal"}>
        <AriaDialog>
          <Heading slot="title" level={2}>
            {title}
          </Heading>
          {children}
        </AriaDialog>
      </Modal>
    </ModalOverlay>
  );
}

interface FormDialogProps extends DialogProps {
  /** Label of the submit button: the verb of the action. */
  verb: string;
  /** Label of the button that closes the dialog, for actions that “Cancel” could be mistaken for. */
  dismiss?: string;
  danger?: boolean;
  busy: boolean;
  error: Error | null;
  /** Reason why the form cannot be submitted yet. */
  reason?: string | undefined;
  command?: string;
  /** The right that the action needs, for dialogs that a URL can open. Other dialogs have a disabled button instead. */
  needs?: Need;
  onSubmit: () => void;
}

export function FormDialog({
  verb,
  dismiss = "Cancel",
  danger,
  busy,
  error,
  reason,
  command,
  needs,
  onSubmit,
  children,
  ...dialog
}: FormDialogProps) {
  const forbidden = useObstacle(needs);
  const obstacle = forbidden ?? (busy ? "The request is being processed." : reason);
  const submit = (event: FormEvent) => {
    event.preventDefault();
    // React passes events on to the form that contains this component, although the dialog is elsewhere in the page.
    event.stopPropagation();
    if (obstacle === undefined) onSubmit();
  };
  return (
    <Dialog sticky={busy} {...dialog}>
      <form className="stack" onSubmit={submit}>
        {children}
        {error && <ErrorNote error={error} />}
        {command && <CommandLine line={command} />}
        <div className="foot">
          <Button onClick={dialog.onClose} reason={busy ? "The request can no longer be canceled." : undefined}>
            {dismiss}
          </Button>
          <Button type="submit" tone={danger ? "danger" : "primary"} reason={obstacle}>
            {verb}
          </Button>
        </div>
      </form>
    </Dialog>
  );
}
