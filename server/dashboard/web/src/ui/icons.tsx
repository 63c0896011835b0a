const paths = {
  overview: "M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z",
  workloads: "M12 3l8 4.500v9L12 21l-8-4.500v-9zM4 7.500l8 4.500 8-4.500M12 12v9",
  network: "M9 3h6v5H9zM3 16h6v5H3zM15 16h6v5h-6zM12 8v4M6 16v-4h12v4",
  storage: "M4 6c0-4 16-4 16 0s-16 4-16 0v12c0 4 16 4 16 0V6M4 12c0 4 16 4 16 0",
  logs: "M4 6h16M4 10h10M4 14h16M4 18h7",
  history: "M21 12a9 9 0 11-18 0 9 9 0 0118 0zM12 7v5l3 2",
  events: "M3 12h4l3-8 4 16 3-8h4",
  nodes: "M4 4h16v7H4zM4 13h16v7H4zM8 7.500h.010M8 16.500h.010",
  images: "M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5",
  cluster: "M12 3l8 3v6c0 5-4 8-8 9-4-1-8-4-8-9V6zM9 12l2 2 4-4",
  resources: "M4 5h16v14H4zM4 10h16M10 10v9",
  search: "M17 10.500a6.500 6.500 0 11-13 0 6.500 6.500 0 0113 0zM15.500 15.500L20 20",
  more: "M4 7h16M4 12h16M4 17h16",
  plus: "M12 5v14M5 12h14",
  chevron: "M9 6l6 6-6 6",
  check: "M21 12a9 9 0 11-18 0 9 9 0 0118 0zM8 12l3 3 5-6",
  alert: "M12 4l9 16H3zM12 10v4M12 17h.010",
  shell: "M5 7l5 5-5 5M12 18h7",
  close: "M6 6l12 12M18 6L6 18",
};

export type IconName = keyof typeof paths;

export const Icon = ({ name }: { name: IconName }) => (
  <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
    <path d={paths[name]} />
  </svg>
);

export const Logo = () => (
  <svg class="logo" viewBox="0 0 24 24" aria-hidden="true">
    <path d="M13 2c4 3 6.500 8 7 13h-7zM11 6v9H5zM2 17h20l-3 4H6z" />
  </svg>
);
