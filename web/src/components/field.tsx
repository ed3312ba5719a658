// Form fields, each with a label, a control and an optional hint.

import type { ComponentChildren } from "preact";
import { useId, useState } from "preact/hooks";
import { t } from "../locales";

interface Field {
  label: string;
  hint?: ComponentChildren;
}

/** The props that connect a control to its value. */
export interface Binding<Value = string> {
  value: Value;
  onValue: (value: Value) => void;
}

/** Returns functions that connect controls to the members of a form: `tick` for checkboxes, and `bind` for all others. */
function bindingsWith<Form>(form: Form, set: (changes: Partial<Form>) => void) {
  const bind = <Key extends keyof Form>(key: Key): Binding<Form[Key]> => ({
    value: form[key],
    onValue: (value) => set({ [key]: value } as unknown as Partial<Form>),
  });
  const tick = <Key extends keyof Form>(key: Key) => ({ checked: form[key], onValue: bind(key).onValue });
  return { bind, tick };
}

/** Returns the bindings of a group of fields whose values its parent holds. */
export const bindingsOf = <Form,>(form: Form, onForm: (form: Form) => void) =>
  bindingsWith(form, (changes) => onForm({ ...form, ...changes }));

/** Holds the values of a form, and returns their bindings. `set` changes some of the values. */
export function useForm<Form extends object>(initial: Form) {
  const [form, setForm] = useState(initial);
  const set = (changes: Partial<Form>) => setForm((before) => ({ ...before, ...changes }));
  return { form, set, ...bindingsWith(form, set) };
}

interface Input extends Field, Binding {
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
  onBeforeInput?: (event: InputEvent & { currentTarget: HTMLInputElement }) => void;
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

/** A text field for an identifier, an address or a secret, which the browser neither completes nor corrects. */
export const LiteralField = (props: Input) => <TextField autocomplete="off" spellcheck={false} {...props} />;

/** A text field that accepts only valid resource names. */
export const NameField = (props: Partial<Input> & Binding) => (
  <LiteralField label={t.name} required maxLength={128} pattern="[a-z0-9]([a-z0-9.\-]*[a-z0-9])?" title={t.nameRule} {...props} />
);

/** A field for a whole number, which is positive unless `min` says otherwise. */
export function NumberField({ hint, ...props }: Input) {
  const [isRefused, setRefused] = useState(false);
  // The browser drops or reinterprets separators according to its own language, so `49,99` can become 4999 and `12.000` can become 12.
  // The value no longer shows that, so any character but a digit makes the field invalid until the user empties or overwrites it.
  const check: Input["onBeforeInput"] = ({ data, currentTarget: field }) => {
    const refuse = (isRefused: boolean) => {
      field.setCustomValidity(isRefused ? t.digitsOnly : "");
      setRefused(isRefused);
    };
    if (data && !/^\s*\d+\s*$/.test(data)) return refuse(true);
    if (!data && !field.value) return refuse(false);
    if (field.value) field.addEventListener("input", () => field.value === (data?.trim() ?? "") && refuse(false), { once: true });
  };
  return <TextField type="number" min={1} {...props} hint={isRefused ? <b role="alert">{t.digitsOnly}</b> : hint} onBeforeInput={check} />;
}

type TextAreaProps = Field & Binding & Pick<Input, "placeholder" | "required"> & { rows?: number };

export function TextArea({ label, hint, value, onValue, rows = 3, ...rest }: TextAreaProps) {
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

interface SelectProps extends Field, Binding {
  /** The values with their labels. A plain text is both. */
  options: readonly (string | readonly [value: string, label: string])[];
  /** The label of a first option that selects nothing. */
  empty?: string | undefined;
}

export function Select({ label, hint, value, onValue, options: given, empty }: SelectProps) {
  const id = useId();
  const options = given.map((option) => (typeof option === "string" ? ([option, option] as const) : option));
  if (empty) options.unshift(["", empty]);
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
