import type { Timers } from '../../core/contracts/world.ts'
import type { HttpListener, HttpTls } from '../../server/http-listener.ts'
import type { Recovery } from './recovery.ts'

/** A start that is faster than this needs no temporary listener. */
const quickStartMs = 5_000

type Loading = Pick<Recovery, 'progress' | 'isStuck'>

/** Answers probes at the node's HTTP address while it loads its data. Returns the function that frees the address. */
export function answerProbes(
  timers: Pick<Timers, 'after'>,
  loading: Loading,
  address: string | undefined,
  tls: HttpTls | undefined,
): () => Promise<void> {
  if (address === undefined) return async () => {}
  let listening: Promise<HttpListener | undefined> | undefined
  const answer = ({ url }: Request): Response => probeAnswer(new URL(url).pathname, loading)
  const timer = timers.after(quickStartMs, () => {
    listening = import('../../server/http-listener.ts')
      .then((module) => module.HttpListener.start(answer, address, { tls, connectionsMax: 256 }))
      // Ignored here: the real HTTP server reports an unusable address or certificate.
      .catch(() => undefined)
  })
  return async () => {
    timer.cancel()
    await (await listening)?.close()
  }
}

function probeAnswer(path: string, { progress, isStuck }: Loading): Response {
  const problem = isStuck ? 'the node makes no progress in loading its data' : 'the node is loading its data'
  const refuse = (body: object): Response => Response.json(body, { status: 503 })
  if (path === '/health') return isStuck ? refuse({ ok: false, problem }) : Response.json({ ok: true })
  if (path === '/ready') return refuse({ ready: false, problem, recovery: progress })
  return refuse({ error: { code: 'unavailable', message: problem, retryable: true, outcome: 'none' } })
}
