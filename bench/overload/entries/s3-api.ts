import { writeFileSync } from 'node:fs'
import { temporaryFolder } from '../../../test/engines/servers/server-process.ts'
import type { Entry } from '../entry.ts'
import { httpClient } from '../http-client.ts'

const credentials = { accessKeyId: 'app', secretAccessKey: 'a-secret-of-the-benchmark' }

export const entry: Entry = {
  description: 'lists of 200 objects through the S3 endpoint, on the embedded engine',
  async start(spawn) {
    const folder = temporaryFolder('s3')
    writeFileSync(`${folder.path}/keys`, `${credentials.accessKeyId} ${credentials.secretAccessKey}`)
    return { address: await spawn(folder.path), stop: async () => folder.remove() }
  },
  async serve(folder) {
    const { open } = await import('../../../src/blocks/althing.ts')
    const { S3Endpoint } = await import('../../../src/interop/s3/s3-endpoint.ts')
    const url = `file:${folder}/data`
    const althing = await open(url)
    await althing.files.mkdir('/media')
    await Promise.all(Array.from({ length: 200 }, (_, name) => althing.files.write(`/media/${name}`, 'text')))
    return (await S3Endpoint.start(althing, { url, listen: '127.0.0.1:0', keysFile: `${folder}/keys` }))
      .address
  },
  async connect(address, role) {
    const { S3Client } = await import('@aws-sdk/client-s3')
    const signer = await new S3Client({
      endpoint: `http://${address}`,
      region: 'eu-west-1',
      credentials,
      defaultsMode: 'standard',
    }).config.signer()
    const { headers } = await signer.sign({
      method: 'GET',
      protocol: 'http:',
      hostname: '127.0.0.1',
      path: '/media',
      headers: { host: address },
    })
    const fields = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`)
    const request = `GET /media HTTP/1.1\r\n${fields.join('')}\r\n`
    return httpClient(address, role, () => request)
  },
}
