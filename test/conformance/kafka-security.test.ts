// A broker as a platform team runs it: TLS, SASL, narrow ACLs, quotas, short sessions and idle timeouts.
import { pbkdf2Sync } from 'node:crypto'
import { appendFileSync, readFileSync } from 'node:fs'
import * as kafka from '@platformatic/kafka'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type Althing, open } from '../../src/blocks/althing.ts'
import { openKafkaLog } from '../../src/blocks/topics/adapters/kafka/open-kafka-log.ts'
import { dataOf, numbers } from '../../src/blocks/topics/topic-bed.test-support.ts'
import { pause } from '../../src/core/contracts/waiting.ts'
import { hasOpenssl, TestAuthority } from '../../src/world/certificates.test-support.ts'
import { createTopic, operate, shownOffsets, world } from '../engines/kafka-operator.ts'
import { KafkaServers, kafkaUnavailable } from '../engines/servers/kafka-servers.ts'
import { temporaryFolder } from '../engines/servers/server-process.ts'
import { waitFor } from '../levels/wait-for.ts'

const sessionMs = 3_000
const modules = 'org.apache.kafka.common.security'
let servers: KafkaServers
let authority: TestAuthority

async function setPassword(name: string, password: string): Promise<void> {
  for (const bits of [256, 512]) {
    const salt = Buffer.from(name)
    const saltedPassword = pbkdf2Sync(password, salt, 4096, bits / 8, `sha${bits}`)
    const credential = { name, mechanism: bits / 256, iterations: 4096, salt, saltedPassword }
    await operate(servers.url, kafka.alterUserScramCredentialsV0.api, [], [credential])
  }
}

async function allow(
  user: string,
  operation: 'READ' | 'WRITE',
  type: 'TOPIC' | 'GROUP' | 'TRANSACTIONAL_ID',
  prefix: string,
): Promise<void> {
  await operate(servers.url, kafka.createAclsV2.api, [
    {
      ...{ principal: `User:${user}`, host: '*', resourceName: prefix },
      resourceType: kafka.ResourceTypes[type],
      resourcePatternType: kafka.ResourcePatternTypes.PREFIXED,
      operation: kafka.AclOperations[operation],
      permissionType: kafka.AclPermissionTypes.ALLOW,
    },
  ])
}

const saslUrl = (mechanism = 'scram-sha-512'): string =>
  `kafkas://${servers.listeners['SASL_SSL']}?sasl=${mechanism}`

function logIn(user: string, password = 'secret', mechanism?: string): Promise<Althing> {
  const log = { url: saslUrl(mechanism), user, password, tls: { caFile: authority.caFile } }
  return open('memory:', { log, timeout: '30s' })
}

async function startBroker(folder: string): Promise<void> {
  authority = new TestAuthority(folder)
  const { certFile, keyFile } = authority.issue('broker')
  appendFileSync(keyFile, readFileSync(certFile))
  servers = await KafkaServers.start({
    listeners: ['SSL', 'SASL_SSL'],
    settings: {
      'ssl.keystore.type': 'PEM',
      'ssl.keystore.location': keyFile,
      'ssl.truststore.type': 'PEM',
      'ssl.truststore.location': authority.caFile,
      'listener.name.ssl.ssl.client.auth': 'required',
      'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
      'listener.name.sasl_ssl.plain.sasl.jaas.config': `${modules}.plain.PlainLoginModule required user_app="secret";`,
      'listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config': `${modules}.scram.ScramLoginModule required;`,
      'listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config': `${modules}.scram.ScramLoginModule required;`,
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': 'User:ANONYMOUS',
      'connections.max.reauth.ms': sessionMs,
      'connections.max.idle.ms': 2 * sessionMs,
    },
  })
  for (const user of ['app', 'bare', 'rotating', 'slow']) await setPassword(user, 'secret')
  for (const user of ['app', 'bare', 'rotating', 'slow', 'CN=app'])
    for (const operation of ['READ', 'WRITE'] as const) await allow(user, operation, 'TOPIC', 'shop.')
  await allow('app', 'READ', 'GROUP', 'althing')
  await allow('app', 'WRITE', 'TRANSACTIONAL_ID', 'althing:')
  for (const topic of ['shop.any', 'shop.in', 'shop.out', 'shop.bare', 'shop.slow', 'payroll'])
    await createTopic(servers.url, topic, 1)
}

describe.runIf(kafkaUnavailable() === undefined && hasOpenssl)('a secured broker', { tags: 'long' }, () => {
  beforeAll(async () => {
    const folder = temporaryFolder('kafka-tls')
    await startBroker(folder.path)
    return folder.remove
  })
  afterAll(() => servers.stop())

  test.each(['plain', 'scram-sha-256', 'scram-sha-512'])(
    '%s takes only the right password',
    async (mechanism) => {
      await using althing = await logIn('app', 'secret', mechanism)
      await althing.topics.open('shop.any').publish(1)
      await expect(logIn('app', 'wrong', mechanism)).rejects.toMatchObject({ code: 'unauthenticated' })
    },
  )

  test('a client certificate logs in, and is read again for new connections', async () => {
    const tls = { caFile: authority.caFile, ...authority.issue('nobody', 'client') }
    await using althing = await open('memory:', { log: { url: `kafkas://${servers.listeners['SSL']}`, tls } })
    const topic = althing.topics.open('shop.any')
    await expect(topic.publish(1)).rejects.toMatchObject({ code: 'permission-denied' })
    authority.issue('app', 'client')
    await waitFor(() =>
      Promise.any(
        numbers(0, 3).map(() => althing.topics.list().then(({ length }) => expect(length).toBe(5))),
      ),
    )
  })

  test.each([
    ['kafkas', /certificate/],
    ['kafka', /requires TLS/],
  ])('%s:// without the authority says what is wrong', async (scheme, message) => {
    await expect(open('memory:', { log: `${scheme}://${servers.listeners['SSL']}` })).rejects.toThrow(message)
  })

  test('the documented ACLs allow groups, lag and transactions, and nothing else', async () => {
    await using althing = await logIn('app')
    const [input, output] = [althing.topics.open('shop.in'), althing.topics.open('shop.out')]
    await input.publish(7)
    const consumer = input.consume('billing')
    for await (const message of consumer) {
      await consumer.transaction(message, (tx) => tx.publish(output, message.data))
      break
    }
    expect(await dataOf(output)).toEqual([7])
    await waitFor(async () => expect(await shownOffsets(servers.url, 'althing.billing')).toEqual([1]))
    expect((await althing.topics.list()).map(({ name }) => name)).not.toContain('payroll')
    for (const call of [
      () => althing.topics.open('payroll').publish(1),
      () => althing.topics.open('shop.new').publish(1),
      () => input.configure({ retention: { time: '1h' } }),
      () => input.trim('end'),
      () => input.remove(),
    ])
      await expect(call()).rejects.toMatchObject({ code: 'permission-denied' })
  })

  test('a group needs no ACL on groups, and outlives its SASL sessions', async () => {
    await using althing = await logIn('bare')
    const topic = althing.topics.open<number>('shop.bare')
    await topic.publish(0)
    for await (const { data } of topic.consume('bare')) {
      if (data === 6) break
      await pause(world, sessionMs / 3)
      await topic.publish(data + 1)
    }
    expect(await topic.lag('bare')).toMatchObject({ total: 1 })
  })

  test.each([
    ['its session has expired', 1.3 * sessionMs],
    ['the broker has closed its idle connection', 2.5 * sessionMs],
  ])('a log goes on with a rotated password after %s', async (_, idleMs) => {
    await setPassword('rotating', 'secret')
    const credentials = { user: 'rotating', password: 'secret' }
    const log = await waitFor(() =>
      openKafkaLog(world, { url: saslUrl(), credentials, tls: { ca: readFileSync(authority.caFile) } }),
    )
    try {
      await setPassword('rotating', (credentials.password = 'renewed'))
      await pause(world, idleMs)
      await log.append({ topic: 'shop.any', partition: 0 }, { records: [{ value: Buffer.from('1') }] })
    } finally {
      await log.close()
    }
  })

  test('a quota slows messages down, and fails none', async () => {
    const ops = ['producer_byte_rate', 'consumer_byte_rate'].map(
      (key) => ({ key, value: 50_000, remove: false }) as const,
    )
    await operate(
      servers.url,
      kafka.alterClientQuotasV1.api,
      [{ entities: [{ entityType: 'user', entityName: 'slow' }], ops }] as never,
      false,
    )
    await using althing = await logIn('slow')
    const topic = althing.topics.open('shop.slow')
    for (let n = 0; n < 14; n++) await topic.publish('x'.repeat(50_000))
    expect(await dataOf(topic)).toHaveLength(14)
  })
})
