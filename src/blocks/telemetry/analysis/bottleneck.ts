import { formatDurationMs } from '../../../core/base/duration.ts'
import type { AttributeValue } from '../../../core/contracts/tracing.ts'
import type { Span } from '../tracing/span.ts'
import { criticalPath, mainRoot, type SpanNode, type Stretch } from './critical-path.ts'

/**
 * Why a request waited. `lock`: another held a lock or a permit. `queue`: no worker was free for a job. `loop`: a process was blocked by its own work. `disk`: a write was
 * made durable. `leader`: the cluster had no leader. `retry`: an attempt failed, and was made again. `query`: a database, or another service that sends no traces. `network`:
 * between two processes. `work`: a program itself.
 */
export type WaitKind = 'lock' | 'queue' | 'loop' | 'disk' | 'leader' | 'retry' | 'query' | 'network' | 'work'

/** What the request waited for, and how long in all. */
export interface Wait {
  readonly kind: WaitKind
  readonly ms: number
  /** What it was about: the lock, the operation, the database. */
  readonly subject: string
  /** Who caused it, as far as that is known: the holder of the lock, the instance. */
  readonly by: string
  /** The span that waited longest of them. */
  readonly spanId: string
}

export interface Explanation {
  readonly traceId: string
  readonly totalMs: number
  /** The longest first. Together they are the whole time. */
  readonly waits: readonly Wait[]
  /** Names the bottleneck. */
  readonly sentence: string
}

/** Attributes that say how much of a span's time was spent on what. Spans that wait carry them. */
export const waitAttributes = {
  /** Who held the lock or the permits. */
  holder: 'althing.lock.holder',
  /** When the event loop of the span's process was blocked, and for how long: `AT+FOR AT+FOR`, in milliseconds from the start of the span. */
  loop: 'althing.loop.blocked',
  /** Milliseconds for which the write waited for a disk. */
  disk: 'althing.disk.sync_ms',
  /** Milliseconds without a leader. */
  leader: 'althing.leader.missing_ms',
  /** Milliseconds spent on attempts that failed, and on the pauses after them. */
  retry: 'althing.retry.lost_ms',
  /** Milliseconds for which the job was due and no worker took it. */
  queue: 'althing.queue.waited_ms',
} as const

/** The machine whose disk it was. */
export const diskOf = 'althing.disk.of'

const measured = ['leader', 'loop', 'disk', 'retry', 'queue'] as const satisfies readonly WaitKind[]

/** `with` spends its own time on the work of its caller. */
const lines = {
  locks: 'lock',
  semaphores: 'semaphore',
  barriers: 'barrier',
  latches: 'latch',
  elections: 'election',
} as const
/** Who waits in a line waits on while its loop is blocked. */
export const locking = /^althing\.(locks|semaphores|barriers|latches|elections)\.(?!with$)/

/** Why the request of these spans took so long. `undefined` when there are none. */
export function explain(spans: readonly Span[]): Explanation | undefined {
  const root = mainRoot(spans)
  if (root === undefined) return undefined
  const { traceId, durationMs } = root.span
  const waits = sumOfWaits(waitsOn(criticalPath(root)))
  return { traceId, totalMs: durationMs, waits, sentence: sentenceOf(waits[0], durationMs) }
}

/** Time that a request waited for a span itself, and for how much of it the loop of its process was blocked. */
interface OwnTime {
  ms: number
  loopMs: number
}

/** The own time of each span on the path, by what it was spent on. */
function waitsOn(path: readonly Stretch[]): Wait[] {
  const times = new Map<SpanNode, OwnTime>()
  const add = (node: SpanNode, ms: number, loopMs: number): void => {
    const time = times.get(node) ?? { ms: 0, loopMs: 0 }
    times.set(node, { ms: time.ms + ms, loopMs: time.loopMs + loopMs })
  }
  for (const [index, stretch] of path.entries()) {
    const { node, startMs, endMs } = stretch
    const next = path[index + 1]
    // A request waits to be begun while the loop of the process that is to answer it is blocked.
    const isSent = next !== undefined && node.children.includes(next.node) && next.node.span.kind === 'server'
    const unbegunMs = isSent ? blockedMs(next, startMs, endMs) : 0
    if (isSent && unbegunMs > 0) add(next.node, unbegunMs, unbegunMs)
    const ownMs = endMs - startMs - unbegunMs
    add(node, ownMs, Math.min(ownMs, blockedMs(stretch, startMs, endMs, locking.test(node.span.name))))
  }
  return [...times].flatMap(([node, time]) => waitsOf(node, time))
}

/** An answer that came during a block is seen so long after it at most. */
const seenMs = 50

/** For how long the loop was blocked between the two moments; `atEnd`: by the block that delayed the end. */
function blockedMs({ node, aheadMs }: Stretch, fromMs: number, toMs: number, atEnd = false): number {
  const blocks = String(node.span.attributes[waitAttributes.loop] ?? '')
  let sumMs = 0
  for (const [, at, length] of blocks.matchAll(/(-?\d+)\+(\d+)/g)) {
    const startMs = node.span.startMs + aheadMs + Number(at)
    const endMs = startMs + Number(length)
    if (atEnd && endMs < toMs - seenMs) continue
    sumMs += Math.max(0, Math.min(endMs, toMs) - Math.max(startMs, fromMs))
  }
  return sumMs
}

function waitsOf(node: SpanNode, own: OwnTime): Wait[] {
  const { span } = node
  const { spanId } = span
  const waits: Wait[] = []
  let leftMs = own.ms
  for (const kind of measured) {
    const spentMs = kind === 'loop' ? own.loopMs : numberIn(span.attributes[waitAttributes[kind]])
    const ms = Math.min(leftMs, spentMs)
    if (ms <= 0) continue
    leftMs -= ms
    const by = kind === 'disk' ? String(span.attributes[diskOf] ?? placeOf(span)) : placeOf(span)
    waits.push({ kind, ms, subject: subjectOf(span), by, spanId })
  }
  if (leftMs > 0) waits.push({ ...restOf(node), ms: leftMs, spanId })
  return waits
}

/** What a span's own time was, but for what was measured. */
function restOf({ span, children }: SpanNode): Pick<Wait, 'kind' | 'subject' | 'by'> {
  const subject = subjectOf(span)
  const holder = span.attributes[waitAttributes.holder]
  if (locking.test(span.name))
    return { kind: 'lock', subject, by: holder === undefined ? '' : String(holder) }
  if (span.kind !== 'client') return { kind: 'work', subject, by: placeOf(span) }
  const answering = children.find((child) => child.span.kind === 'server')
  if (answering === undefined) return { kind: 'query', subject, by: remoteOf(span) }
  return { kind: 'network', subject, by: `${placeOf(span)} and ${placeOf(answering.span)}` }
}

/** Waits of the same kind, for the same thing, through the same process are one. The longest of them names the span. */
function sumOfWaits(waits: readonly Wait[]): readonly Wait[] {
  const sums = new Map<string, Wait>()
  for (const wait of [...waits].sort((a, b) => b.ms - a.ms)) {
    const key = JSON.stringify([wait.kind, wait.subject, wait.by])
    const sum = sums.get(key)
    sums.set(key, sum === undefined ? wait : { ...sum, ms: sum.ms + wait.ms })
  }
  return [...sums.values()].sort((a, b) => b.ms - a.ms)
}

function sentenceOf(wait: Wait | undefined, totalMs: number): string {
  if (wait === undefined) return 'It took no time.'
  const share = Math.round((100 * wait.ms) / Math.max(wait.ms, totalMs))
  return `${formatDurationMs(wait.ms)} of ${formatDurationMs(totalMs)} (${share} %) ${causeOf(wait)}.`
}

function causeOf({ kind, subject, by }: Wait): string {
  switch (kind) {
    case 'lock':
      return `went into waiting for ${subject}${by === '' ? '' : `, which ${by} held`}`
    case 'queue':
      return `passed before a worker took ${subject}`
    case 'loop':
      return `passed while other work blocked ${by}`
    case 'disk':
      return `went into writing ${subject} to the disk of ${by}`
    case 'leader':
      return 'passed while the cluster had no leader'
    case 'retry':
      return `went into attempts of ${subject} that failed`
    case 'query':
      return `went into waiting for ${by === '' ? subject : by} to answer ${subject}`
    case 'network':
      return `was lost between ${by}`
    case 'work':
      return `was work of ${by} on ${subject}`
  }
}

function subjectOf({ name, attributes }: Span): string {
  const route = attributes['http.route'] ?? attributes['url.path']
  const method = attributes['http.request.method']
  if (method !== undefined) return `${String(method)} ${String(route ?? '')}`.trim()
  const query = attributes['db.query.summary']
  if (query !== undefined) return String(query)
  const about = attributes['althing.subject']
  const line = locking.exec(name)?.[1]
  if (line !== undefined && about !== undefined)
    return `the ${lines[line as keyof typeof lines]} ${String(about)}`
  return about === undefined || name.endsWith(` ${String(about)}`) ? name : `${name} ${String(about)}`
}

function placeOf({ service, instance }: Span): string {
  return instance === '' || instance === service ? service : `${service} (${instance})`
}

function remoteOf({ attributes }: Span): string {
  const remote = attributes['db.system.name'] ?? attributes['peer.service'] ?? attributes['server.address']
  return remote === undefined ? '' : String(remote)
}

function numberIn(value: AttributeValue | undefined): number {
  return typeof value === 'number' && value > 0 ? value : 0
}
