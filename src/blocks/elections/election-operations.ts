import { z } from 'zod'
import { textLines } from '../../core/base/text-lines.ts'
import { type Describes, operationsOn, type Sent } from '../../core/block/operation.ts'
import { namedObject, whole } from '../../core/block/operation-fields.ts'
import { type ElectionOverview, listElections } from './election-overview.ts'

export const about = 'show the leader and the waiting candidates of each election'
export const tag = 'coordination'

const election = namedObject('Election', {
  name: z.string(),
  leader: z
    .object({ term: whole, candidate: z.string(), value: z.string(), electedAtMs: z.number() })
    .nullable(),
  candidates: z.array(z.object({ candidate: z.string(), since: z.number(), isHeir: z.boolean() })),
}) satisfies Describes<ElectionOverview>

const { read } = operationsOn(({ store }) => store)

export const operations = {
  list: read({
    id: 'listElections',
    summary: 'List every election with its leader and its candidates',
    answer: z.array(election),
    run: (store, _, call) => listElections(store, call),
    show: (elections) =>
      elections.length === 0 ? 'there are no elections\n' : textLines(elections.map(lineOf)),
  }),
}

function lineOf({ name, leader, candidates }: Sent<ElectionOverview>): string {
  const leads = leader === null ? 'nobody leads' : `${leader.candidate} leads (term ${leader.term})`
  const others = candidates.map(({ candidate }) => candidate).filter((each) => each !== leader?.candidate)
  return others.length === 0 ? `${name}: ${leads}` : `${name}: ${leads}, then ${others.join(', ')}`
}
