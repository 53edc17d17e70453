// Where the bus keeps users' values. An engine's own broadcast stores nothing.
import { jsonBytes, objectFromBytes } from '../../core/base/json-bytes.ts'
import type { BlockValues } from '../../core/contracts/block-values.ts'
import { placeholder } from '../../core/encryption/encryption.ts'
import {
  directPrefix,
  liveHeadsPrefix,
  livePagesPrefix,
  messagesPrefix,
  sharedTextsPrefix,
} from './bus-keys.ts'
import type { Head } from './live/live-records.ts'

/** A stream with one chunk, so that its reader needs no page. */
function headSummary(plain: Uint8Array): Uint8Array {
  const head = objectFromBytes<Head>(plain)
  return jsonBytes({
    ...head,
    error: head?.error && placeholder,
    start: 0,
    groups: undefined,
    chunks: [placeholder],
  })
}

/** Its writer would take any other write for that of a successor. */
function isBeingWritten(plain: Uint8Array): boolean {
  const head = objectFromBytes<Head>(plain)
  return head?.state === 'open' || head?.writer !== undefined
}

export const busValues: BlockValues = {
  keys: [
    // Listeners would get these messages again.
    { prefix: messagesPrefix, isImmutable: true },
    { prefix: directPrefix, isImmutable: true },
    { prefix: liveHeadsPrefix, summary: headSummary, isImmutable: isBeingWritten },
    { prefix: livePagesPrefix },
    { prefix: `${livePagesPrefix}*/index`, isPlain: true },
    // It has the digest of a conversation.
    { prefix: `${sharedTextsPrefix}series/` },
  ],
}
