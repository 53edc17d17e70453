import { z } from 'zod'
import { AlthingError, invalidArgument } from '../../../core/contracts/errors.ts'
import type { Watch } from '../../../core/contracts/store.ts'
import { flagField } from '../../../core/block/operation-fields.ts'
import { keyRange, prefixKeyRange } from './key-range.ts'
import { wholeField } from './store-choice.ts'
import { watchBatchView } from './watch-batch-view.ts'
import { type EventMessage, eventStream } from '../../../server/http/live/event-stream.ts'
import { plainRoute, type Route } from '../../../server/http/route.ts'
import type { StoreContext } from '../../../server/http/store-context.ts'

/** How often an idle watch reports the revision up to which nothing has changed. */
const progressMs = 10_000

export function watchRoutes(http: StoreContext): Route[] {
  return [
    plainRoute({
      at: 'GET /api/v1/watch',
      id: 'watch',
      tag: 'store',
      summary: 'Streams the changes of a key or prefix as server-sent events',
      description: [
        'Events `created`, `events`, `progress` and `resync` carry a batch as JSON; `error` is the last one. The id of an event is the revision up',
        'to which all changes were sent, so `Last-Event-ID` resumes without gaps or duplicates.',
      ].join(' '),
      query: z.object({
        key: z.string().min(1).optional(),
        prefix: z.string().optional(),
        fromRevision: wholeField
          .min(1)
          .optional()
          .describe('revision to start from; default: the next change'),
        previous: flagField.optional().describe('include the previous key-value pair in each event'),
      }),
      answer: { media: 'text/event-stream' },
      handle: async ({ query, context }) => {
        const { key, prefix } = query
        if ((key === undefined) === (prefix === undefined))
          throw invalidArgument('key', { key, prefix }, "one of 'key' and 'prefix'")
        const range = key === undefined ? prefixKeyRange(prefix ?? '') : keyRange(key)
        const fromRevision = resumeFrom(context.req.header('last-event-id')) ?? query.fromRevision
        const watch = http.store.watch({ ...range, progressMs, fromRevision, previous: query.previous })
        try {
          return eventStream(http, context, (ended) => batches(watch, ended))
        } catch (error) {
          watch.close()
          throw error
        }
      },
    }),
  ]
}

async function* batches(watch: Watch, ended: AbortSignal): AsyncGenerator<EventMessage> {
  const close = (): void => watch.close()
  ended.addEventListener('abort', close, { once: true })
  if (ended.aborted) close()
  try {
    for await (const batch of watch) {
      const view = watchBatchView(batch)
      yield { event: view.kind, data: JSON.stringify(view), id: String(view.revision) }
    }
  } finally {
    ended.removeEventListener('abort', close)
    close()
  }
}

function resumeFrom(lastEventId: string | undefined): number | undefined {
  if (lastEventId === undefined || lastEventId === '') return undefined
  const revision = Number(lastEventId)
  if (Number.isSafeInteger(revision) && revision >= 0) return revision + 1
  throw new AlthingError('invalid-argument', `Last-Event-ID is ${lastEventId}, but must be a revision`, {
    details: { field: 'Last-Event-ID' },
  })
}
