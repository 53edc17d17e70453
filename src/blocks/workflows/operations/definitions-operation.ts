import { z } from 'zod'
import { formatTable } from '../../../core/base/format-table.ts'
import { optional, whole } from '../../../core/block/operation-fields.ts'
import type { Describes } from '../../../core/block/operation.ts'
import type { DefinitionSummary } from '../api/workflow-definitions.ts'
import { shownKinds } from '../model/workflow-status.ts'
import { countedStates } from '../storage/run-search.ts'

export const kindField = z.enum(shownKinds)

const definition = z.object({
  name: z.string(),
  kind: kindField.optional().describe('absent while it has no run'),
  running: whole.describe('includes the failing and parked ones that are not rolling back'),
  queued: optional.whole("the running ones that wait for their key's turn"),
  failing: whole,
  parked: whole,
  compensating: whole,
  completed: whole,
  aborted: whole,
  terminated: whole,
  capped: z.array(z.enum(countedStates)).describe('the states whose counts are only lower bounds'),
  workers: z.array(z.object({ program: z.string(), version: z.string().optional() })),
}) satisfies Describes<DefinitionSummary>

/** The declaration of `definitions`, without its `run`. */
export const definitionsOperation = {
  http: 'GET /workflows/definitions',
  summary: 'list the workflows and coordinators that have runs or workers, with their counts by state',
  answer: z.object({ definitions: z.array(definition) }),
  show: formatDefinitions,
} as const

function formatDefinitions({ definitions }: { readonly definitions: readonly DefinitionSummary[] }): string {
  if (definitions.length === 0) return 'no workflow has runs or workers\n'
  const rows = definitions.map((each) => [
    each.name,
    ...countedStates.map((state) => `${each[state]}${each.capped.includes(state) ? '+' : ''}`),
    each.workers.length,
  ])
  return formatTable([['NAME', ...countedStates.map((state) => state.toUpperCase()), 'WORKERS'], ...rows])
}
