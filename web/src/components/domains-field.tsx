// A form field for the domains of an automatic certificate.

import { TextArea } from "./field";

export const parseDomains = (text: string) => text.split(/[\s,]+/).filter(Boolean);

interface Props {
  label: string;
  hint: string;
  required: boolean;
  value: string;
  onValue: (value: string) => void;
}

export const DomainsField = (field: Props) => <TextArea {...field} rows={2} placeholder="www.example.eu" />;
