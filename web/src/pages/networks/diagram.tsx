// The network diagram: networks, subnets and instances, and which of them the selected instance can reach.

import type { Trace } from "../../api/resource";
import { t } from "../../locales/tenant";
import { NODE, externalLabel, type Box, type Layout, type Node } from "./layout";

/** The key of the node that represents all external destinations. */
export const INTERNET = "internet";

interface Props {
  map: Layout;
  from: string;
  traces: ReadonlyMap<string, Trace>;
  onFrom: (name: string) => void;
}

const short = (text: string, most = 24) => (text.length > most ? `${text.slice(0, most - 1)}…` : text);

function Frame({ box, kind }: { box: Box; kind: string }) {
  return (
    <g class={kind}>
      <rect x={box.x} y={box.y} width={box.width} height={box.height} rx={8} />
      <text x={box.x + 14} y={box.y + 20}>
        {short(box.name, 16)} <tspan class="fine">{box.cidr}</tspan>
      </text>
      {box.provider && (
        <text x={box.x + 14} y={box.y + 35} class="fine">
          {t.onProviderNetwork(short(box.provider, 16))}
        </text>
      )}
    </g>
  );
}

/** Returns a path between the sides of two nodes, so that it crosses no label. */
function between(from: Node, to: Node): string {
  const [y, end] = [from.y + NODE.height / 2, to.y + NODE.height / 2];
  if (from.x === to.x) {
    const side = from.x + NODE.width;
    const bend = side + 14 + Math.abs(end - y) / 12;
    return `M${side} ${y} C${bend} ${y}, ${bend} ${end}, ${side} ${end}`;
  }
  const [x, side] = from.x < to.x ? [from.x + NODE.width, to.x] : [from.x, to.x + NODE.width];
  const half = (x + side) / 2;
  return `M${x} ${y} C${half} ${y}, ${half} ${end}, ${side} ${end}`;
}

/** Returns a path along the side of a node's column and up to the internet. */
function upwards(from: Node, x: number, y: number): string {
  const side = from.x - 26;
  return `M${from.x} ${from.y + NODE.height / 2} H${side + 5} Q${side} ${from.y + NODE.height / 2} ${side} ${from.y + NODE.height / 2 - 6} V${y + 34} C${side} ${y + 8}, ${x} ${y + 24}, ${x} ${y}`;
}

export function Diagram({ map, from, traces, onFrom }: Props) {
  const width = Math.max(map.width, 320);
  const internet = { x: width / 2, y: 32 };
  const source = map.nodes.find((node) => node.name === from);
  const line = (name: string, path: string) => {
    const trace = traces.get(name);
    return trace && <path key={name} class={`edge ${trace.passes || trace.steps.at(-1)?.onlyFor ? "good" : "bad"}`} d={path} />;
  };
  return (
    <div class="scroll" tabIndex={0}>
      <svg
        class="diagram"
        width={width}
        height={map.height}
        viewBox={`0 0 ${width} ${map.height}`}
        role="group"
        aria-label={t.diagram}
      >
        {map.networks.map((box) => (
          <Frame key={box.name} box={box} kind="network" />
        ))}
        {map.subnets.map((box) => (
          <Frame key={`${box.x}`} box={box} kind="subnet" />
        ))}
        <g class="internet">
          <rect x={internet.x - 100} y={14} width={200} height={36} rx={18} />
          <text x={internet.x} y={37} text-anchor="middle">
            {externalLabel(map, from)}
          </text>
        </g>
        {source && line(INTERNET, upwards(source, internet.x, 50))}
        {source && map.nodes.filter((node) => node !== source).map((node) => line(node.name, between(source, node)))}
        {map.nodes.map((node) => (
          <a
            key={`${node.x}-${node.y}`}
            href="#from"
            class={`node ${node === source ? "source" : ""} ${traces.has(node.name) ? (traces.get(node.name)!.passes ? "good" : "bad") : ""}`}
            onClick={(event: Event) => (event.preventDefault(), onFrom(node.name))}
          >
            {node.publicAddress && <title>{`${t.inbound} · ${node.open || t.noneSelected}`}</title>}
            <rect x={node.x} y={node.y} width={NODE.width} height={NODE.height} rx={6} />
            <text x={node.x + 10} y={node.y + 20}>
              {short(node.name, 20)}
            </text>
            <text x={node.x + 10} y={node.y + 35} class="fine">
              {short(node.publicAddress ? `${node.address} · ${node.publicAddress}` : node.address, 30)}
            </text>
            {node.publicAddress && (
              <text x={node.x + 10} y={node.y + 49} class="fine open">
                {short(`↓ ${node.open || t.noneSelected}`, 30)}
              </text>
            )}
          </a>
        ))}
      </svg>
    </div>
  );
}
