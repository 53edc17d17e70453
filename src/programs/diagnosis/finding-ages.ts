import type { Finding } from '../../server/diagnosis/finding.ts'

/** The most findings that are tracked. There are some for each member, and a few for each troubled group. */
const maxFindings = 2_000

/** Tracks how long each warning or problem has lasted, across examinations. */
export class FindingAges {
  readonly #sinceMs = new Map<string, number>()

  /** Returns the findings with their ages. One that has no age of its own counts from when it was first found. */
  add(findings: readonly Finding[], nowMs: number): Finding[] {
    const unhealthy = findings.filter(({ severity }) => severity !== 'ok').slice(0, maxFindings)
    const present = new Set(unhealthy.map(keyOf))
    for (const key of this.#sinceMs.keys()) if (!present.has(key)) this.#sinceMs.delete(key)
    for (const key of present) if (!this.#sinceMs.has(key)) this.#sinceMs.set(key, nowMs)
    return withAges(findings, new Map([...this.#sinceMs].map(([key, ms]) => [key, Math.round(nowMs - ms)])))
  }
}

/** Fills in missing ages from `others`: the findings of nodes that have watched for longer. */
export function withKnownAges(findings: readonly Finding[], others: readonly Finding[]): Finding[] {
  const ages = new Map<string, number>()
  for (const other of others) {
    const { forMs = 0, severity } = other
    if (severity !== 'ok') ages.set(keyOf(other), Math.max(forMs, ages.get(keyOf(other)) ?? 0))
  }
  return withAges(findings, ages)
}

function withAges(findings: readonly Finding[], ages: ReadonlyMap<string, number>): Finding[] {
  return findings.map((finding) => {
    const forMs = ages.get(keyOf(finding))
    const needsAge = finding.severity !== 'ok' && finding.forMs === undefined
    return needsAge && forMs !== undefined ? { ...finding, forMs } : finding
  })
}

/** Identifies a finding, regardless of its severity. */
function keyOf({ check, node, subject }: Finding): string {
  return JSON.stringify([check, node, subject])
}
