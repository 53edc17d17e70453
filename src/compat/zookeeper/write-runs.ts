/** A session's writes must land in order, so each waits for the one before. A run of pipelined writes can go as one `multi`, and costs one commit. */
import type { Call, Inbox } from './inbox.ts'

/** Well within what one transaction of the store holds. */
const runLengthMax = 24
const runBytesMax = 256 * 1024

/** `first`, and the calls that may share its commit. */
export function takeRun(first: Call, inbox: Inbox, nowMs: number): Call[] {
  const run = [first]
  for (let bytes = first.bytes; isPlainWrite(first) && run.length < runLengthMax; ) {
    const next = inbox.peek()
    if (next === undefined || !isPlainWrite(next) || bytes + next.bytes > runBytesMax) break
    inbox.take(nowMs)
    run.push(next)
    bytes += next.bytes
  }
  return run
}

function isPlainWrite({ request }: Call): boolean {
  const op = request?.op
  return op === 'create' || op === 'create2' || op === 'setData' || op === 'delete'
}
