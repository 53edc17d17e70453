import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { createServer } from 'node:tls'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { hasOpenssl, TestAuthority } from '../../src/world/certificates.test-support.ts'
import { preface } from '../../src/world/framing.ts'
import { Child } from './support/child.ts'
import { packageFolder } from './support/package-folder.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

const client = `
  const { network } = require('althing/world').createNodeWorld({ dataFolder: '.', tls: { secret: 'sixteen bytes or more' } })
  network.connect(process.argv[1], { timeoutMs: 60000 })
    .then(() => 'connected', (error) => error.code)
    .then((result) => process.stdout.write(result, () => process.exit()))`

afterAll(removeScratchFolders)

test.runIf(hasOpenssl)(
  'a client with a secret refuses a server that has only a trusted certificate',
  async () => {
    const authority = new TestAuthority(scratchFolder('authority'))
    const { certFile, keyFile } = authority.issue('another-service')
    const server = createServer({ cert: readFileSync(certFile), key: readFileSync(keyFile) }, (socket) =>
      socket
        .on('error', () => {})
        .resume()
        .write(preface),
    )
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close())
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
    const env = { NODE_EXTRA_CA_CERTS: authority.caFile }
    const child = Child.script('-e', [client, address], { cwd: packageFolder, env })
    await child.ended
    expect(child.lines).toEqual(['unavailable'])
  },
)
