import { strict as check } from 'node:assert'
import type { Broadcast, Store } from '../../../core/contracts/store.ts'
import type { ConformanceAbility } from '../bed.ts'
import type { Cases, CaseDefinition } from '../conformance-case.ts'
import { bytesOf } from '../plain.ts'
import { failureOf, oversizedChange } from '../refusals.ts'
import type { Scene } from '../scene.ts'

function broadcastOf(store: Store): Broadcast {
  check.ok(store.broadcast !== undefined, 'the store has `broadcast`')
  return store.broadcast
}

/** Collects the broadcasts that begin with the case's prefix, since other users may share the server. */
async function listening(scene: Scene, store = scene.store) {
  const heard: Uint8Array[] = []
  const stop = await broadcastOf(store).listen((message) => {
    if (Buffer.from(message).toString('latin1').startsWith(scene.prefix))
      heard.push(message.slice(scene.prefix.length))
  })
  scene.atEnd(stop)
  const texts = (): readonly string[] => heard.map((each) => Buffer.from(each).toString())
  return { heard, texts, stop }
}

function send(scene: Scene, content: Uint8Array | string, store = scene.store): Promise<void> {
  const bytes = typeof content === 'string' ? bytesOf(content) : content
  return broadcastOf(store).send(Buffer.concat([bytesOf(scene.prefix), bytes]))
}

/** Resolves once `sender` reaches `store`. The servers of a cluster learn of a new listener only after a moment. */
async function reached(scene: Scene, sender: Store, store: Store): Promise<void> {
  const probe = `probe of ${scene.prefix}`
  let isHeard = false
  const stop = await broadcastOf(store).listen((message) => {
    isHeard ||= Buffer.from(message).toString() === probe
  })
  scene.atEnd(stop)
  await scene.eventually('the other client hears this one', async () => {
    await broadcastOf(sender).send(bytesOf(probe))
    return isHeard
  })
}

/** Makes a case that runs only if the engine has broadcasts, and these further abilities. */
const needing = (play: CaseDefinition['play'], ...needs: readonly ConformanceAbility[]) => ({
  needs: ['broadcast', ...needs] as const,
  play,
})

/** Conformance cases for a store's broadcasts, which are messages that it passes on without storing them. */
export const broadcastCases: Cases = {
  'a message reaches all who listen, the sender too, once each and in order': needing(async (scene) => {
    const { store } = scene
    const listeners = [await listening(scene, store), await listening(scene, store)]
    if (scene.has('clients')) {
      const other = await scene.open()
      listeners.push(await listening(scene, other))
      await reached(scene, store, other)
    }
    const sent = Array.from({ length: 20 }, (_, i) => `message ${i >> 1}`)
    await Promise.all(sent.map((text) => send(scene, text, store)))
    for (const { texts } of listeners) {
      await scene.eventually('all broadcast messages arrive', async () => texts().length >= sent.length)
      check.deepEqual(texts(), sent)
    }
    check.deepEqual(await scene.keys(), [], 'nothing is stored')
  }),
  'an addressed message reaches only its addressee, in order with broadcasts': needing(async (scene) => {
    const { store, prefix } = scene
    const other = await scene.open()
    const sender = await listening(scene, store)
    const addressee = await listening(scene, other)
    await reached(scene, store, other)
    const { address: to } = broadcastOf(other)
    const sent = ['first', 'x'.repeat(20_000), 'last']
    await Promise.all(
      sent.map((text, i) => broadcastOf(store).send(bytesOf(prefix + text), i === 1 ? { to } : {})),
    )
    for (const { texts } of [sender, addressee])
      await scene.eventually('the last message arrives', async () => texts().includes('last'))
    check.deepEqual(addressee.texts(), sent)
    check.deepEqual(sender.texts(), to === undefined ? sent : ['first', 'last'])
  }, 'clients'),
  'a message of any bytes arrives whole, up to the size of a value; a larger one is refused': needing(
    async (scene) => {
      const { limits, prefix } = scene
      const { heard } = await listening(scene)
      const largest = Buffer.alloc(limits.valueBytesMax - prefix.length, 'abcdefgh')
      const bytes = Uint8Array.from({ length: 256 }, (_, i) => i)
      const contents = [new Uint8Array(), bytes, largest, largest.subarray(1), largest.subarray(1)]
      for (const content of contents) await send(scene, content)
      await scene.eventually('all broadcast messages arrive', async () => heard.length >= contents.length)
      for (const [i, content] of contents.entries())
        check.ok(Buffer.from(content).equals(heard[i] as Uint8Array), `message ${i} is as it was sent`)
      await oversizedChange(send(scene, Buffer.concat([largest, bytes])), 'broadcasting an oversized message')
    },
  ),
  'who has stopped hears nothing more, and who comes later nothing of before': needing(async (scene) => {
    const first = await listening(scene)
    await send(scene, '1')
    await scene.eventually('the broadcast message arrives', async () => first.texts().length === 1)
    first.stop()
    const second = await listening(scene)
    await send(scene, '2')
    await scene.eventually('the broadcast message arrives', async () => second.texts().length > 0)
    check.deepEqual([first.texts(), second.texts()], [['1'], ['2']])
  }),
  'a message may be changed by its sender once it is sent': needing(async (scene) => {
    const { texts } = await listening(scene)
    const message = Buffer.from(`${scene.prefix}before`)
    const sending = broadcastOf(scene.store).send(message)
    message.fill('x', scene.prefix.length)
    await sending
    await scene.eventually('the broadcast message arrives', async () => texts().length > 0)
    check.deepEqual(texts(), ['before'])
  }),
  'messages are heard again after all connections were cut': needing(
    async (scene) => {
      const { texts } = await listening(scene)
      scene.cut()
      await scene.eventually('a broadcast message arrives after reconnecting', async () => {
        await failureOf(send(scene, 'again'))
        await scene.sleep(50)
        return texts().length > 0
      })
    },
    'clients',
    'cut',
  ),
  'a closed store sends nothing': needing(async (scene) => {
    await scene.store.close()
    const error = await failureOf(send(scene, '1'))
    check.equal(error?.code, 'closed')
  }),
}
