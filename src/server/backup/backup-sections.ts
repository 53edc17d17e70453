// Reads the sections of a backup from a node, and writes them out. Stores and blocks share these steps.
import type { SectionHeads, SectionKind } from '../../cluster/backup/backup-format.ts'
import { malformed } from '../../cluster/client/protocol.ts'
import { answerFields } from '../../cluster/operating/call-fields.ts'
import type { CalledNode } from '../../cluster/operating/operator-links.ts'
import { errorText } from '../../core/base/error-text.ts'
import { AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import type { BackupWriter } from './backup-writer.ts'
import type { TakeBackupOptions } from './backup-types.ts'

export async function* section<Type extends keyof SectionHeads>(
  writer: BackupWriter,
  sectionKind: SectionKind<Type>,
  head: SectionHeads[Type],
  chunks: ReturnType<typeof chunksOf>,
  { onProgress }: TakeBackupOptions,
): AsyncGenerator<Uint8Array[], void, undefined> {
  yield writer.beginGroup(sectionKind, head)
  for await (const [data, chunkKind] of chunks) {
    yield writer.data(data, chunkKind)
    onProgress?.(writer.bytes)
  }
  yield writer.endGroup()
}

export async function* chunksOf(
  node: CalledNode,
  id: number,
): AsyncGenerator<[Uint8Array, 'data' | 'frames'], void, undefined> {
  for (let offset = 0; ;) {
    const { data, frames, done } = answerFields(await node.operate('backup.read', { id, offset }))
    if (!(data instanceof Uint8Array)) throw malformed('data in the reply to a backup request')
    if (done === true) return
    yield [data, frames === true ? 'frames' : 'data']
    offset += data.byteLength
  }
}

/** Closes the backup on the node. If this call fails, the node closes it by itself after a while. */
export async function endBackup(node: CalledNode, id: number): Promise<void> {
  await node.operate('backup.end', { id }).catch(() => {})
}

export function unreadable(part: string, cause: AlthingError): AlthingError {
  const advice = 'Try again. If its replicas are permanently lost, --serializable saves what is left'
  const problem = `${part} cannot be read: ${cause.message}. ${advice}`
  return new AlthingError(cause.code, problem, { cause })
}

export function wholeIn(answer: Readonly<Record<string, unknown>>): (name: string) => number {
  return (name) => {
    const value = answer[name]
    if (typeof value !== 'number' || !Number.isSafeInteger(value))
      throw malformed(`${name} in the reply to a backup request`)
    return value
  }
}

/** Reports any error of `read` as damage to one section of a file, unless its format is too new. */
export function readOf<T>(fileName: string, name: string, read: () => T): T {
  try {
    return read()
  } catch (cause) {
    if (isAlthingError(cause, 'incompatible-peer')) throw cause
    throw new AlthingError('corrupt', `${fileName}: ${name} cannot be read: ${errorText(cause)}`, { cause })
  }
}
