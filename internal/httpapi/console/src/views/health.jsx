// The state of the cluster, or in Redis mode that of Redis. It is on every page.
import * as api from "../api.js";
import { Badge } from "../components/basics.jsx";
import { usePoll } from "../hooks.js";
import { t } from "../i18n.js";
import { nodeName } from "./Nodes.jsx";

/** Polls /v1/health, and adds `down`, the names of the unreachable voters if the user may know them. */
export function useHealth(mayListNodes) {
  return usePoll(async () => {
    const health = await api.health();
    if (!mayListNodes || health.reachable_voters === health.voters) return { ...health, down: [] };
    const { nodes } = await api.listNodes();
    return { ...health, down: nodes.filter((node) => node.voter && !node.reachable).map(nodeName) };
  });
}

/** Returns { tone, badge }, and for a problem also { title, detail }. */
const assess = (health) => (health.voters === undefined ? assessRedis(health) : assessCluster(health));

function assessRedis({ ready, reason, restoring, out_of_memory }) {
  if (!ready) {
    return { tone: "danger", badge: t.health.redisDown, title: t.health.redisDownTitle, detail: t.serverSays(reason) };
  }
  if (restoring) return { tone: "warning", ...t.health.restoring };
  if (out_of_memory) return { tone: "danger", ...t.health.redisFull };
  return { tone: "good", badge: t.health.redisUp };
}

function assessCluster({ ready, reason, out_of_memory, quorum, voters, reachable_voters: up, down }) {
  const majority = Math.floor(voters / 2) + 1;
  const badge = t.health.nodesUp(up, voters);
  const missing = down.length > 0 ? t.health.unreachable(down) : t.health.unreachableCount(voters - up);
  if (voters > 0 && !quorum && up < majority) {
    const detail = [missing, t.health.noQuorumDetail(majority, voters)].join(t.sentenceGap);
    return { tone: "danger", badge: t.health.noQuorum, title: t.health.noQuorumTitle, detail };
  }
  if (voters > 0 && !quorum) {
    return { tone: "danger", badge: t.health.noLeader, title: t.health.noLeaderTitle, detail: t.health.noLeaderDetail };
  }
  if (!ready) {
    return { tone: "danger", badge: t.health.notReady, title: t.health.notReadyTitle, detail: t.serverSays(reason) };
  }
  if (out_of_memory) {
    const detail = [t.health.full.detail, up < voters && missing].filter(Boolean).join(t.sentenceGap);
    return { tone: "danger", ...t.health.full, detail };
  }
  if (up < voters)
    return { tone: "warning", badge, title: missing, detail: t.health.degraded(up, voters, up - majority) };
  return { tone: "good", badge };
}

export function HealthBadge({ health: { data, stale } }) {
  if (stale) return <Badge tone="danger">{t.health.noConnection}</Badge>;
  if (!data) return null;
  const { tone, badge } = assess(data);
  return <Badge tone={tone}>{badge}</Badge>;
}

/** It renders nothing while all is well, or while the server does not respond. The view then says so. */
export function HealthBanner({ health: { data, stale }, linked }) {
  if (!data || stale) return null;
  const { tone, title, detail } = assess(data);
  if (!title) return null;
  return (
    <p class={`health ${tone}`} role="alert">
      <strong>{title}</strong> {detail} {linked && <a href="#/nodes">{t.health.viewNodes}</a>}
    </p>
  );
}
