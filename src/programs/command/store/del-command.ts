import { createInterface } from 'node:readline'
import type { Command } from 'commander'
import { withoutCredentials } from '../../../core/base/url-text.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { TxnRequest } from '../../../core/contracts/store.ts'
import { sparingOwnKeys } from '../../../core/store/own-keys.ts'
import { keyRange, prefixKeyRange } from '../../http/store/key-range.ts'
import { addCommand } from '../../../cli/command-form.ts'
import { print } from '../../../cli/output.ts'
import { withRawStore } from '../../../blocks/command-store.ts'

/** `althing del KEY` deletes a key, or all keys with a prefix. */
export function registerDelCommand(program: Command): void {
  addCommand(program, 'del', {
    about: 'delete a key',
    takes: {
      '<key>': '',
      '--prefix': 'delete all keys that start with KEY, in one revision',
      '--yes': 'let an empty prefix delete all your keys, without asking at a terminal',
      '--force': "also delete Althing's own keys, under /althing/. This can destroy runs, jobs and locks",
    },
    run: async ({ key, prefix, yes, force, ...options }) => {
      const range = prefix === true ? prefixKeyRange(key) : keyRange(key)
      const reply = await withRawStore(options, async (raw, url) => {
        if (key === '' && yes !== true) await confirmEveryKey(url, force, options.json)
        const request: TxnRequest = { then: [{ op: 'delete', ...range }] }
        return await (force === true ? raw.txn(request) : sparingOwnKeys(request, (each) => raw.txn(each)))
      })
      const [first] = reply.replies
      const deleted = first?.op === 'delete' ? first.deleted : 0
      await print(options.json, { deleted, revision: reply.revision }, `${deleted} deleted\n`)
    },
  })
}

/** Asks first, since an empty shell variable gives an empty prefix. Rejects with `aborted` or `invalid-argument`. */
async function confirmEveryKey(url: string, isForced = false, asJson = false): Promise<void> {
  const { stdin: input, stderr } = process
  if (asJson || !input.isTTY || !stderr.isTTY)
    throw invalidArgument('the prefix', '', 'at least one character; to delete every key, add --yes')
  const scope = isForced ? 'with all locks, queues and files' : "except Althing's own"
  stderr.write(
    `The prefix is empty. This deletes EVERY key of ${withoutCredentials(url)}, ${scope}.\nType yes to continue: `,
  )
  const lines = createInterface({ input })
  const { value } = await lines[Symbol.asyncIterator]().next()
  lines.close()
  if (value?.trim().toLowerCase() !== 'yes')
    throw refusal('aborted', 'the deletion was not confirmed, so nothing was deleted')
}
