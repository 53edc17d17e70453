// The one state that the page tells everywhere, with the reason and the view that explains it. Pure.
import type { Snapshot } from '../api/types.ts'
import type { Phrase } from '../text/fill-in.ts'
import type { ClusterHealth, HealthLevel } from './cluster-health.ts'
import type { LinkState } from './live-state.ts'

/** The pages that explain a state. */
type View = 'overview' | 'health' | 'locks' | 'services' | 'traffic' | 'faults'

export interface OverallState {
  readonly name: ClusterHealth['state'] | 'attention' | 'connecting' | 'stale' | 'lost' | 'refused'
  readonly level: HealthLevel
  /** In a few words, most serious first. */
  readonly reasons: readonly Phrase[]
  readonly meaning: Phrase
  /** What explains it. */
  readonly view: View
}

export interface Known {
  readonly link: LinkState
  /** The node shows this user nothing. */
  readonly isRefused: boolean
  readonly snapshot: Snapshot | undefined
  readonly health: ClusterHealth | undefined
}

/** Healthy only while the page hears from a node that knows of nothing wrong. */
export function overallState({ link, isRefused, snapshot, health }: Known): OverallState {
  if (isRefused) return unknown('refused', 'bad', [])
  if (snapshot === undefined || health === undefined)
    return link === 'lost' ? unknown('lost', 'bad', []) : unknown('connecting', 'warn', [])
  if (link !== 'live') return unknown(link, link === 'lost' ? 'bad' : 'warn', [{ key: 'overall.old' }])
  const { state: name, level, reason, meaning } = health
  if (level !== 'ok') return { name, level, reasons: [reason], meaning, view: 'overview' }
  const concerns = concernsOf(snapshot)
  const worst = concerns.find((each) => each.level === 'bad') ?? concerns[0]
  if (worst === undefined) return { name, level, reasons: [reason], meaning, view: 'health' }
  const reasons = new Map([worst, ...concerns].map((each) => [each.reason.key, each.reason]))
  return {
    name: 'attention',
    level: worst.level,
    reasons: [...reasons.values()],
    meaning: snapshot.engine === undefined ? { key: 'overall.attentionMeaning' } : meaning,
    view: worst.view,
  }
}

function unknown(
  name: 'refused' | 'lost' | 'stale' | 'connecting',
  level: HealthLevel,
  reasons: readonly Phrase[],
): OverallState {
  return { name, level, reasons, meaning: { key: 'overall.unknownMeaning' }, view: 'overview' }
}

interface Concern {
  readonly level: HealthLevel
  readonly reason: Phrase
  readonly view: View
}

const viewsOfParts: Readonly<Record<string, View>> = {
  locks: 'locks',
  semaphores: 'locks',
  elections: 'services',
  services: 'services',
  processes: 'faults',
}

/** What a page of a cluster that works warns of. */
function concernsOf({ findings, problems, staleServices, gateway }: Snapshot): readonly Concern[] {
  const unread = [...Object.keys(problems), ...(staleServices === null ? [] : ['services'])]
  const isSilent = gateway?.some(({ stats }) => stats === null) ?? false
  return [
    ...findings.map(({ severity, check }): Concern => {
      const level = severity === 'problem' ? 'bad' : 'warn'
      return { level, reason: { key: `check.${check}` }, view: 'health' }
    }),
    ...unread.map((part): Concern => {
      return { level: 'warn', reason: { key: 'overall.unread' }, view: viewsOfParts[part] ?? 'overview' }
    }),
    ...(isSilent ? [{ level: 'warn', reason: { key: 'overall.gateway' }, view: 'traffic' } as const] : []),
  ]
}
