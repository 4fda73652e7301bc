/** The ways to rewind after the code has handled a failure. Only the user knows which one is right. */
import { useId } from "react";
import type { RewindChoice } from "../api/types";
import { Prose } from "../parts/Prose";

interface Props {
  choices: RewindChoice[];
  isChosen: (choice: RewindChoice) => boolean;
  onChoose: (choice: RewindChoice) => void;
}

export function RewindChoices({ choices, isChosen, onChoose }: Props) {
  const name = useId();
  if (choices.length === 0) return null;
  return (
    <div className="stack" role="radiogroup" aria-label="Ways to rewind">
      {choices.map((choice) => (
        <label key={choice.text} className="check">
          <input type="radio" name={name} checked={isChosen(choice)} onChange={() => onChoose(choice)} />
          <span>
            <Prose text={choice.text} parts={choice.textParts} />
          </span>
        </label>
      ))}
    </div>
  );
}
