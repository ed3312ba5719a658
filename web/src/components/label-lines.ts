// Converts labels to and from the lines `key=value` that forms show.

export type LabelMap = Record<string, string>;

export const asLines = (labels: LabelMap) => Object.entries(labels).map(([key, value]) => `${key}=${value}`);

export function parseLabels(text: string): LabelMap {
  const lines = text.split("\n").filter((line) => line.trim());
  return Object.fromEntries(lines.map((line) => line.split(/=(.*)/, 2).map((part) => part.trim())).map(([key, value = ""]) => [key, value]));
}
