import { z } from 'zod'
import { type Operation, operation } from '../api/operations.ts'
import { analysePosts, findingsOf } from './post-analysis.ts'
import type { ServiceParts } from './service-parts.ts'

/** More than five minutes of findings, unless many agents are muted. */
const history = 1_000

/** `trends`: the worker takes part in the stream job, and hears what any worker finds. */
export function startTrends(
  parts: Pick<ServiceParts, 'althing' | 'background' | 'findings' | 'log' | 'relays'>,
): Operation[] {
  const { althing, background, findings, log, relays } = parts
  background.repeat((signal) => analysePosts(althing, log, signal), 5_000)
  background.follow(
    () => findingsOf(althing),
    history,
    (finding) => findings.take(finding),
  )
  const run = (): object => {
    const tags = findings.trendingTags(Date.now())
    if (tags !== undefined) return { tags, source: 'stream' }
    return relays.summary().then(({ popularTags }) => ({ tags: popularTags, source: 'worker' }))
  }
  return [
    operation({ name: 'trends', route: 'GET /trends', caller: 'anyone', form: z.strictObject({}), run }),
  ]
}
