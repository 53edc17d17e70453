import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { S3 } from '@aws-sdk/client-s3'
import { type Althing, open, type OpenOptions } from '../../blocks/althing.ts'
import { S3Endpoint } from './s3-endpoint.ts'

export const credentials = { accessKeyId: 'app', secretAccessKey: 'a-secret-of-the-tests' }

export interface EndpointBed {
  readonly althing: Althing
  readonly origin: string
  readonly keysFile: string
  readonly s3: S3
  client(accessKeyId: string): S3
  close(): Promise<void>
}

/** With the bucket `media`. All keys have the same secret. */
export async function startEndpoint(
  url = 'memory:',
  options: OpenOptions = {},
  moreKeys = '',
): Promise<EndpointBed> {
  const folder = mkdtempSync(join(tmpdir(), 'althing-s3-'))
  const keysFile = join(folder, 's3.keys')
  writeFileSync(keysFile, `# for tests\r\napp ${credentials.secretAccessKey}\r\n${moreKeys}`)
  const althing = await open(url, options)
  await althing.files.mkdir('/media')
  const endpoint = await S3Endpoint.start(althing, { url, listen: '127.0.0.1:0', keysFile })
  const origin = `http://${endpoint.address}`
  const clients: S3[] = []
  const client = (accessKeyId: string): S3 => {
    clients.push(
      new S3({
        endpoint: origin,
        region: 'eu-west-1',
        credentials: { ...credentials, accessKeyId },
        maxAttempts: 1,
      }),
    )
    return clients.at(-1) as S3
  }
  const close = async (): Promise<void> => {
    for (const each of clients) each.destroy()
    await endpoint.close()
    await althing.close()
    rmSync(folder, { recursive: true })
  }
  return { althing, origin, keysFile, s3: client('app'), client, close }
}
