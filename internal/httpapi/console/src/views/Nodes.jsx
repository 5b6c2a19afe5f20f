import * as api from "../api.js";
import { Badge, Heading, Name, PollStatus } from "../components/basics.jsx";
import { Table } from "../components/Table.jsx";
import { usePoll } from "../hooks.js";
import { formatNumber, t } from "../i18n.js";

const TONES = { leader: "good", candidate: "warning", unreachable: "danger" };
const nameOf = (node) => node.label || node.id;
const byName = (a, b) => nameOf(a).localeCompare(nameOf(b));

const COLUMNS = [
  {
    label: t.node,
    kind: "name",
    cell: (n) => (
      <div class="row">
        <Name text={nameOf(n)} />
        {n.self && <Badge>{t.self}</Badge>}
      </div>
    ),
  },
  { label: t.role, kind: "medium", cell: (n) => <Badge tone={TONES[n.role]}>{t.roles[n.role] ?? n.role}</Badge> },
  { label: t.voting, kind: "medium", cell: (n) => (n.voter ? t.voter : t.nonvoter) },
  { label: t.address, kind: "wide", cell: (n) => <Name text={n.client_address || "–"} /> },
  { label: t.peerAddress, kind: "wide", cell: (n) => <Name text={n.address || "–"} /> },
  { label: t.applied, kind: "number", cell: (n) => (n.applied_index < 0 ? "–" : formatNumber(n.applied_index)) },
];

export function Nodes() {
  const poll = usePoll(api.listNodes);
  return (
    <>
      <Heading title={t.nodes} />
      <PollStatus poll={poll} />
      {poll.data && (
        <div class="card">
          <Table columns={COLUMNS} rows={poll.data.nodes.toSorted(byName)} rowKey="id" />
        </div>
      )}
    </>
  );
}
