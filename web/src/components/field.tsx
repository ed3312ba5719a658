// Form fields, each with a label, a control and an optional hint.

import type { ComponentChildren } from "preact";
import { useId } from "preact/hooks";
import { t } from "../locales";

interface Field {
  label: string;
  hint?: ComponentChildren;
}

interface Input extends Field {
  value: string;
  onValue: (value: string) => void;
  type?: "text" | "number" | "password" | "time";
  min?: number;
  max?: number;
  maxLength?: number;
  pattern?: string;
  placeholder?: string;
  title?: string;
  required?: boolean;
  autocomplete?: "off" | "new-password";
  /** The id of a datalist with suggestions. */
  list?: string;
  spellcheck?: boolean;
}

export function TextField({ label, hint, value, onValue, ...rest }: Input) {
  const id = useId();
  return (
    <label class="field">
      <span>{label}</span>
      <input
        {...(rest as object)}
        value={value}
        aria-describedby={hint ? id : undefined}
        onInput={(event) => onValue(event.currentTarget.value)}
      />
      {hint && <small id={id}>{hint}</small>}
    </label>
  );
}

/** A text field that accepts only valid resource names. */
export function NameField(props: Input) {
  return (
    <TextField
      required
      maxLength={128}
      pattern="[a-z0-9]([a-z0-9.\-]*[a-z0-9])?"
      title={t.nameRule}
      autocomplete="off"
      spellcheck={false}
      {...props}
    />
  );
}

export function TextArea({
  label,
  hint,
  value,
  onValue,
  rows = 3,
  ...rest
}: Field & { value: string; rows?: number; onValue: (value: string) => void; placeholder?: string; required?: boolean }) {
  const id = useId();
  return (
    <label class="field">
      <span>{label}</span>
      <textarea
        {...rest}
        rows={rows}
        spellcheck={false}
        value={value}
        aria-describedby={hint ? id : undefined}
        onInput={(event) => onValue(event.currentTarget.value)}
      />
      {hint && <small id={id}>{hint}</small>}
    </label>
  );
}

export function Select({
  label,
  hint,
  value,
  onValue,
  options,
}: Field & { value: string; onValue: (value: string) => void; options: readonly (readonly [value: string, label: string])[] }) {
  const id = useId();
  // The YAML view can set a value that is not among the options.
  const shown = !value || options.some(([option]) => option === value) ? options : [...options, [value, value] as const];
  return (
    <label class="field">
      <span>{label}</span>
      <select value={value} aria-describedby={hint ? id : undefined} onChange={(event) => onValue(event.currentTarget.value)}>
        {shown.map(([option, text]) => (
          <option key={option} value={option} selected={option === value}>
            {text}
          </option>
        ))}
      </select>
      {hint && <small id={id}>{hint}</small>}
    </label>
  );
}

interface Tick extends Field {
  checked: boolean;
  disabled?: boolean;
  onValue: (checked: boolean) => void;
}

export function Checkbox({ label, hint, checked, disabled, onValue }: Tick) {
  const id = useId();
  return (
    <label class="check">
      <input
        type="checkbox"
        checked={checked}
        disabled={disabled}
        aria-describedby={hint ? id : undefined}
        onChange={(event) => onValue(event.currentTarget.checked)}
      />
      <span>{label}</span>
      {hint && <small id={id}>{hint}</small>}
    </label>
  );
}
