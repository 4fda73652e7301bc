/** A button that shows in a tooltip why it is disabled. It stays focusable, so that keyboard users can read it. */
import type { ButtonHTMLAttributes, ComponentProps, ReactNode } from "react";
import { Focusable, Tooltip, TooltipTrigger } from "react-aria-components";
import type { Need } from "../logic/rights";
import { sentence } from "../logic/phrase";
import { useObstacle } from "./useObstacle";

interface Props extends Omit<ButtonHTMLAttributes<HTMLButtonElement>, "disabled"> {
  tone?: "primary" | "danger" | "plain";
  tiny?: boolean;
  /** Reason why the button is disabled; absent if it is enabled. */
  reason?: string | undefined;
}

export function Button({ tone, tiny, reason, className = "", onClick, type = "button", ...rest }: Props) {
  const classes = ["button", tone, tiny && "tiny", className].filter(Boolean).join(" ");
  const button = (
    <button
      {...rest}
      type={type}
      className={classes}
      aria-disabled={reason === undefined ? undefined : true}
      onClick={reason === undefined ? onClick : (event) => event.preventDefault()}
    />
  );
  return reason === undefined ? button : <Hint text={sentence(reason)}>{button}</Hint>;
}

/** A button for a change, or for a dialog that makes one. It is disabled for those who may not make the change. */
export function ChangeButton({ needs, reason, ...rest }: Props & { needs: Need }) {
  const obstacle = useObstacle(needs);
  return <Button reason={obstacle ?? reason} {...rest} />;
}

/** Shows a tooltip when the child is hovered or focused. */
export function Hint({ text, children }: { text: ReactNode; children: ComponentProps<typeof Focusable>["children"] }) {
  return (
    <TooltipTrigger delay={250} closeDelay={80}>
      <Focusable>{children}</Focusable>
      <Tooltip className="tooltip" offset={6}>
        {text}
      </Tooltip>
    </TooltipTrigger>
  );
}
