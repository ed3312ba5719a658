// Line icons on a grid of 16 by 16. They are decorative, and always accompany a label.

const PATHS = {
  menu: "M2 4h12M2 8h12M2 12h12",
  search: "M7 2.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9M10.5 10.5 14 14",
  overview: "M2 7.5 8 2.5l6 5V14H10v-4H6v4H2z",
  instance: "M2 2.5h12V7H2zM2 9h12v4.5H2zM4.5 4.75h.1M4.5 11.25h.1",
  image: "M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2M8 6.5a1.5 1.5 0 1 0 0 3 1.5 1.5 0 0 0 0-3",
  model: "M7 2l1.4 4.1L12.5 7.5 8.4 8.9 7 13 5.6 8.9 1.5 7.5l4.1-1.4zM13 11v3M11.5 12.5h3",
  volume: "M3 4c0-2.5 10-2.5 10 0v8c0 2.5-10 2.5-10 0zM3 4c0 2.5 10 2.5 10 0M3 8c0 2.5 10 2.5 10 0",
  snapshot: "M2 5h3l1-2h4l1 2h3v8H2zM8 6.8a2 2 0 1 0 0 4 2 2 0 0 0 0-4",
  backup: "M2 3h12v3H2zM3 6v7.5h10V6M6.5 9h3",
  bucket: "M2.5 4c0-2.5 11-2.5 11 0L12 12.5c-.4 2-7.6 2-8 0zM2.5 4c0 2.5 11 2.5 11 0",
  network: "M6 2h4v3.5H6zM1.5 10.5h4V14h-4zM10.5 10.5h4V14h-4zM8 5.5V8M3.5 10.5V8h9v2.5",
  balancer: "M1.5 8H14M5 8l4-4.5h5M5 8l4 4.5h5",
  exit: "M7 2H2v12h5M6 8h8M11 5l3 3-3 3",
  lock: "M3 7h10v7H3zM5 7V5a3 3 0 0 1 6 0v2",
  shield: "M8 2l5.5 2v4c0 3-2.5 5-5.5 6.2C5 13 2.5 11 2.5 8V4z",
  globe: "M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2M2 8h12M8 2c-3.5 3-3.5 9 0 12 3.5-3 3.5-9 0-12",
  key: "M5 8a3 3 0 1 0 0 6 3 3 0 0 0 0-6M7.2 8.8 13.5 2.5M11 5l2 2",
  people: "M6 3a2.3 2.3 0 1 0 0 4.6A2.3 2.3 0 0 0 6 3M1.5 13.5c0-5 9-5 9 0M10.5 3.2c2.5.6 2.5 3.7 0 4.3M12 10c1.5.5 2.5 1.7 2.5 3.5",
  clock: "M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2M8 4.5V8l2.5 1.5",
  coin: "M12.5 4a5 5 0 1 0 0 8M2 6.5h7M2 9.5h7",
  code: "M5 4.5 1.5 8 5 11.5M11 4.5 14.5 8 11 11.5M9 3 7 13",
  pulse: "M1.5 8h3l2-5 3 10 2-5h3",
  move: "M2 5h11l-2.5-2.5M14 11H3l2.5 2.5",
  tag: "M2 2h6l6 6-6 6-6-6zM5 5h.1",
  chip: "M4 4h8v8H4zM6.5 2v2M9.5 2v2M6.5 12v2M9.5 12v2M2 6.5h2M2 9.5h2M12 6.5h2M12 9.5h2",
  book: "M8 4C6.5 2.7 4 2.7 2 3v9.5c2-.3 4.5-.3 6 1 1.5-1.3 4-1.3 6-1V3c-2-.3-4.5-.3-6 1v9.5",
};

export type IconName = keyof typeof PATHS;
/** The SVG path of an icon that only one kind uses. */
export type IconPath = `M${string}`;

export const Icon = ({ name }: { name: IconName | IconPath }) => (
  <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
    <path d={PATHS[name as IconName] ?? name} />
  </svg>
);
