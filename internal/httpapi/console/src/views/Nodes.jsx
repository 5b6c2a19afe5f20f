import * as api from "../api.js";
import { Badge, Heading, Name, Polled } from "../components/basics.jsx";
import { Table } from "../components/Table.jsx";
import { usePoll } from "../hooks.js";
import { formatDuration, formatNumber, NONE, t } from "../i18n.js";

const TONES = { leader: "good", candidate: "warning", unreachable: "danger" };
export const nodeName = (node) => node.label || node.id;
const byName = (a, b) => nodeName(a).localeCompare(nodeName(b));
const known = (value, format) => (value === null || value < 0 ? NONE : format(value));

const COLUMNS = [
  {
    label: t.node,
    kind: "name",
    cell: (n) => (
      <>
        <Name text={nodeName(n)} /> {n.self && <Badge>{t.self}</Badge>} {!n.voter && <Badge>{t.nonvoter}</Badge>}
        {n.label && (
          <small class="muted">
            <Name text={n.id} />
          </small>
        )}
      </>
    ),
  },
  { label: t.role, kind: "medium", cell: (n) => <Badge tone={TONES[n.role]}>{t.roles[n.role] ?? n.role}</Badge> },
  { label: t.uptime, kind: "number", cell: (n) => known(n.uptime_ms, formatDuration) },
  { label: t.lag, kind: "number short", cell: (n) => known(n.lag, formatNumber) },
  { label: t.version, kind: "medium", cell: (n) => <Name text={n.version || NONE} /> },
  { label: t.applied, kind: "number", cell: (n) => known(n.applied_index, formatNumber) },
  { label: t.peerAddress, kind: "full text", cell: (n) => n.address || NONE },
];

export function Nodes() {
  const poll = usePoll(api.listNodes);
  return (
    <>
      <Heading title={t.nodes} />
      <Polled poll={poll}>{(cluster) => <List {...cluster} />}</Polled>
    </>
  );
}

function List({ nodes, quorum }) {
  const advice = quorum ? t.unreachableAdvice : t.noQuorumAdvice;
  const versions = new Set(nodes.filter((node) => node.reachable).map((node) => node.version));
  return (
    <div class="card">
      <Table columns={COLUMNS} rows={nodes.toSorted(byName)} rowKey="id" />
      <footer class="stack notes">
        {nodes.some((node) => node.role === "unreachable") && <p class="danger">{advice}</p>}
        {versions.size > 1 && <p class="warning">{t.mixedVersions}</p>}
        <p>{t.nodesHint}</p>
      </footer>
    </div>
  );
}
