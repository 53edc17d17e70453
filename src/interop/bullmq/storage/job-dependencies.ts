// Lists and counts a parent job's children, in the forms that BullMQ reports.
import type { Any } from '../any.ts'
import type { Edit } from './edit.ts'
import { childrenOf, outcomeRange, outcomesOf, pendingCount } from './job-family.ts'
import { jobKey, type JobPlace } from './job-place.ts'

const cursors = {
  processed: 'nextProcessedCursor',
  unprocessed: 'nextUnprocessedCursor',
  ignored: 'nextIgnoredCursor',
  failed: 'nextFailedCursor',
} as const

export type DependencyKind = keyof typeof cursors
export type DependenciesOpts = {
  readonly [Kind in DependencyKind]?: { readonly cursor?: number; readonly count?: number }
}

/** A page of a job's children, grouped by outcome. A cursor of 0 marks the last page. */
export interface Dependencies extends Partial<Record<(typeof cursors)[DependencyKind], number>> {
  processed?: Record<string, Any>
  unprocessed?: string[]
  ignored?: Record<string, string>
  failed?: string[]
}

export async function dependenciesOf(
  edit: Edit,
  parent: JobPlace,
  pages: DependenciesOpts,
): Promise<Dependencies> {
  const found: Dependencies = {}
  for (const kind of kindsIn(pages)) {
    let rows = await dependencyRows(edit, parent, kind)
    if (pages[kind]) {
      const { cursor = 0, count = 20 } = pages[kind]
      found[cursors[kind]] = cursor + count < rows.length ? cursor + count : 0
      rows = rows.slice(cursor, cursor + count)
    }
    if (kind === 'unprocessed' || kind === 'failed') found[kind] = rows.map(([key]) => key)
    else found[kind] = Object.fromEntries(rows) as Record<string, string>
  }
  return found
}

export async function dependencyRows(
  edit: Edit,
  place: JobPlace,
  kind: DependencyKind,
): Promise<[string, unknown][]> {
  if (kind !== 'unprocessed') return await outcomesOf(edit, place, kind)
  const parent = await edit.job(place)
  const children = parent === undefined ? [] : await childrenOf(edit, parent)
  return children.filter(({ note }) => note.outcome === undefined).map((child) => [jobKey(child), undefined])
}

export async function dependencyCounts(
  edit: Edit,
  place: JobPlace,
  requested: Partial<Record<DependencyKind, boolean>>,
): Promise<Record<DependencyKind, number>> {
  const counts = {} as Record<DependencyKind, number>
  const parent = await edit.job(place)
  for (const kind of kindsIn(requested)) {
    if (parent === undefined) counts[kind] = 0
    else if (kind === 'unprocessed') counts[kind] = await pendingCount(edit, parent)
    else counts[kind] = (await edit.link.store.range({ ...outcomeRange(place, kind), countOnly: true })).count
  }
  return counts
}

function kindsIn(requested: Partial<Record<DependencyKind, unknown>>): readonly DependencyKind[] {
  const all = Object.keys(cursors) as DependencyKind[]
  return all.some((kind) => requested[kind]) ? all.filter((kind) => requested[kind]) : all
}
