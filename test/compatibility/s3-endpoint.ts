import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { S3 } from '@aws-sdk/client-s3'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { Child } from '../processes/support/child.ts'
import { eventually } from '../processes/support/eventually.ts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'

const credentials = { accessKeyId: 'app', secretAccessKey: 'this-secret-protects-test-data-only' }

/** Runs `althing s3` of any release on the store at `url`, until `use` ends. */
export async function withS3Endpoint(
  script: string,
  url: string,
  use: (s3: S3) => Promise<void>,
): Promise<void> {
  const keys = join(scratchFolder('s3'), 'keys')
  writeFileSync(keys, `${credentials.accessKeyId} ${credentials.secretAccessKey}\n`, { mode: 0o600 })
  const address = `127.0.0.1:${(await reservePorts(1))[0]}`
  const endpoint = Child.script(script, ['s3', '--keys', keys, '--listen', address, '--url', url])
  const s3 = new S3({
    endpoint: `http://${address}`,
    forcePathStyle: true,
    region: 'us-east-1',
    credentials,
    maxAttempts: 1,
  })
  try {
    await eventually('the S3 endpoint answers', () => s3.listBuckets())
    await use(s3)
  } finally {
    s3.destroy()
    await endpoint.kill()
  }
}
