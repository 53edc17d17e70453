// Calls between application processes that earlier releases have made: see `record-peer-tls.ts`.
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { connect } from 'node:net'
import { open } from 'althing'
import { describe, expect, onTestFinished, test } from 'vitest'
import { dialHost, hostKey } from '../../src/blocks/actors/handshake.ts'
import { parseAddress } from '../../src/core/contracts/address.ts'
import type { PeerKey } from '../../src/core/contracts/world.ts'
import { warnedWorld } from '../engines/warned-world.ts'
import { echoHostIn, openEchoes, type PeerCall } from './record-peer-tls.ts'
import { readJson, storedFile } from './stored-data.ts'

const tlsRecords = { alert: 21, handshake: 22 }

describe.each(readdirSync(storedFile('peer-tls')))('the caller of %s', (name) => {
  const { host, opening, sent, received } = readJson<PeerCall>(`peer-tls/${name}`)

  async function answerWith(key: PeerKey): Promise<number | undefined> {
    const peerKeys = new Map([[key.id, key]])
    const listener = await warnedWorld().world.network.listen('127.0.0.1:0', () => {}, { peerKeys })
    onTestFinished(() => listener.close())
    const socket = connect(parseAddress(listener.address))
    socket.write(Buffer.from(opening, 'hex'))
    const [answer] = (await once(socket, 'data')) as [Buffer]
    socket.destroy()
    return answer[0]
  }

  test("proves the key that this release derives from the host's record, and no other", async () => {
    expect(await answerWith(hostKey(host))).toBe(tlsRecords.handshake)
    expect(await answerWith({ ...hostKey(host), bytes: new Uint8Array(32) })).toBe(tlsRecords.alert)
  })

  test('gets the same answers from a host of this release', async () => {
    await using althing = await open('memory:')
    const echoes = openEchoes(althing)
    await echoes.host({ listen: '127.0.0.1:0', ttl: '1m' })
    const token = await echoes.call('other', 'token')
    const connection = await dialHost(althing.world, await echoHostIn(althing), {})
    onTestFinished(() => connection.close())
    const answers: string[] = []
    connection.handle({ frame: (frame) => answers.push(Buffer.from(frame).toString('hex')), closed() {} })
    const [hello, ...calls] = sent.map((frame) => Buffer.from(frame, 'hex'))
    connection.send(hello as Buffer)
    // A call's third field is the fencing token of its host.
    for (const call of calls)
      connection.send(Buffer.from(String(call).replace(/(?<=^\[\[\d+,\d+,)\d+/, `${token}`)))
    await expect.poll(() => answers).toEqual(received)
  })
})
