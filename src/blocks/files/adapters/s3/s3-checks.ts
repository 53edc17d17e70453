import { isAlthingError } from '../../../../core/contracts/errors.ts'
import type { Blobs } from '../../../../core/contracts/blobs.ts'
import { randomId } from '../../../../core/block/names.ts'
import type { CheckServer, ServerCheck } from '../../../../engines/server-checks.ts'
import { openS3 } from './open-s3.ts'
import { trialPrefix } from './s3-list.ts'

/** Checks for an operator that an S3 bucket accepts writes, and whether it supports conditional ones. */
export const plugin: CheckServer = async (url, world) => {
  const s3 = await openS3(world, { url })
  try {
    const blobs = await s3.openBlobs()
    const writes = await writeCheck(blobs, trialPrefix + randomId(world))
    return writes.severity === 'ok' ? [writes, conditionCheck(blobs)] : [writes]
  } finally {
    await s3.close()
  }
}

async function writeCheck(blobs: Blobs, key: string): Promise<ServerCheck> {
  try {
    await blobs.put(key, Buffer.from('trial'))
    try {
      await blobs.head(key)
    } finally {
      await blobs.delete(key)
    }
    return {
      severity: 'ok',
      message: 'this bucket is safe for files: pass it to open() as the `blobs` option',
    }
  } catch (error) {
    if (!isAlthingError(error, 'permission-denied')) throw error
    return {
      severity: 'problem',
      message: `this login cannot store files: ${error.message}`,
      advice: 'allow s3:GetObject, s3:PutObject and s3:DeleteObject on the prefix',
    }
  }
}

function conditionCheck({ capabilities }: Blobs): ServerCheck {
  if (capabilities.conditionalWrites) return { severity: 'ok', message: 'conditional writes work' }
  return {
    severity: 'warning',
    message: 'the server does not check every write condition, so blobs refuse ifMatch and ifAbsent',
    advice:
      'the files block does not use these options. If your own code does, use an S3 server that supports conditional writes (docs/engines/s3.md)',
  }
}
