// Formats keys, values, changes and transaction results for `althing get`, `watch` and `txn`.
import { visibleLines, visibleText } from '../../../core/base/visible-text.ts'
import type { KeyValueView } from '../../http/store/key-value-view.ts'
import type { TxnView } from '../../http/store/txn-document.ts'
import type { WatchBatchView, WatchEventView } from '../../http/store/watch-batch-view.ts'

/** One line for each item: key, tab, value. */
export function formatItems(items: readonly KeyValueView[]): string {
  return items.map((item) => `${keyText(item)}\t${valueText(item)}\n`).join('')
}

/** Formats a single value for a terminal, and keeps its line breaks. */
export function formatValue({ value, valueBase64 }: KeyValueView): string {
  return `${value === undefined ? `base64:${valueBase64}` : visibleLines(value)}\n`
}

/** One line for each change. A batch without changes prints nothing. */
export function formatWatchBatch(batch: WatchBatchView): string {
  switch (batch.kind) {
    case 'events':
      return batch.events.map(formatEvent).join('')
    case 'resync': {
      const head = `# the changes since revision ${batch.fromRevision} are compacted; these are all keys at revision ${batch.revision}\n`
      return head + batch.items.map((item) => formatEvent({ type: 'put', item })).join('')
    }
    default:
      return ''
  }
}

export function formatTxn({ succeeded, revision, replies }: TxnView): string {
  const lines = replies.map((reply) => {
    if (reply.op === 'delete') return `delete: ${reply.deleted} deleted\n`
    if (reply.op === 'put') return 'put: done\n'
    return `get: ${reply.count} found\n${formatItems(reply.items)}`
  })
  return `${succeeded ? 'then' : 'else'}, revision ${revision}\n${lines.join('')}`
}

function formatEvent(event: WatchEventView): string {
  if (event.type === 'delete') return `${event.revision}\tdelete\t${keyText(event)}\n`
  return `${event.item.modRevision}\tput\t${keyText(event.item)}\t${valueText(event.item)}\n`
}

function keyText({ key, keyBase64 }: Pick<KeyValueView, 'key' | 'keyBase64'>): string {
  return key === undefined ? `base64:${keyBase64}` : visibleText(key)
}

function valueText({ value, valueBase64 }: Pick<KeyValueView, 'value' | 'valueBase64'>): string {
  if (value !== undefined) return visibleText(value)
  return valueBase64 === undefined ? '' : `base64:${valueBase64}`
}
