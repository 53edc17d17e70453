import { z } from 'zod'
import { limits } from '../limits.ts'
import { Encoded, type Operation, operation } from '../api/operations.ts'
import { analysePosts, findingsOf } from './post-analysis.ts'
import type { ServiceParts } from './service-parts.ts'

/** More than five minutes of findings, unless many agents are muted. */
const history = 1_000

/** `trends`: the worker takes part in the stream job, and hears what any worker finds. */
export function startTrends(
  parts: Pick<ServiceParts, 'althing' | 'background' | 'findings' | 'publicTimeline'>,
): Operation[] {
  const { althing, background, findings, publicTimeline } = parts
  background.repeat((signal) => analysePosts(althing, signal), 5_000)
  background.follow(
    () => findingsOf(althing),
    history,
    (finding) => findings.take(finding),
  )
  let mostSeen: { readonly untilMs: number; readonly answer: Encoded } | undefined
  const run = (): object => {
    const nowMs = Date.now()
    const tags = findings.trendingTags(nowMs)
    if (tags !== undefined) return { tags, source: 'stream' }
    if (mostSeen === undefined || nowMs >= mostSeen.untilMs) {
      const answer = { tags: publicTimeline.popularTags(limits.tagsShown), source: 'worker' }
      mostSeen = { untilMs: nowMs + 1_000, answer: new Encoded(JSON.stringify(answer)) }
    }
    return mostSeen.answer
  }
  return [
    operation({ name: 'trends', route: 'GET /trends', caller: 'anyone', form: z.strictObject({}), run }),
  ]
}
