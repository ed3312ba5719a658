// A form field for the domains of an automatic certificate.

import { TextArea, type Binding } from "./field";

export const parseDomains = (text: string) => text.split(/[\s,]+/).filter(Boolean);

interface Props extends Binding {
  label: string;
  hint: string;
  required: boolean;
}

export const DomainsField = (field: Props) => <TextArea {...field} rows={2} placeholder="www.example.eu" />;
