import dgram from 'node:dgram'
import net from 'node:net'
import packets from 'dns-packet'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { ServiceInstance } from '../../discovery-types.ts'
import { instanceOf } from '../../../gateway/sim/instance-of.ts'
import { createNodeWorld } from '../../../../world/node-world.ts'
import { DnsServer } from './dns-server.ts'

// What the RFCs ask of a server, put to the real one. Queries are written byte by byte, answers are read by another implementation.

const hosts = (service: string, ...addresses: string[]): [string, readonly ServiceInstance[]] => [
  service,
  addresses.map((address, i) => instanceOf(`${service[0]}${i}`, { service, address, zone: 'Bad Orb' })),
]
const services = new Map([
  hosts('Api', '10.0.0.1:80', '[fd00::2]:81'),
  hosts('alias', 'web.example.org:443'),
  hosts('final', 'web.example.org.:443'),
  hosts('idn', 'bücher.example:80'),
  hosts('mixed', '10.0.0.1:80', 'web.example.org:443'),
  hosts('ports', '10.0.0.7:8081', '10.0.0.7:8082'),
  hosts('link', '[fe80::1%eth0]:80', '10.0.0.1:80'),
  hosts('itself', 'ITSELF.service.althing:80'),
  hosts('other', 'Api.service.althing:80'),
  hosts('another', 'other.service.althing:80'),
  hosts('dangling', 'nobody.service.althing:80'),
  hosts('ping', 'pong.service.althing:80'),
  ...Array.from({ length: 20 }, (_, i) => hosts(`step${i}`, `step${i + 1}.service.althing:80`)),
  hosts('pong', 'ping.service.althing:80'),
  hosts('six', '[::ffff:10.0.0.1]:80', '[1:2:3:4:5:6:7:8]:80', '[::]:80', '[FD00::A:1]:80'),
  hosts('nine', ...Array.from({ length: 9 }, (_, i) => `10.0.1.${i}:80`)),
  hosts('many', ...Array.from({ length: 300 }, (_, i) => `10.1.${i >> 8}.${i & 255}:80`)),
  hosts('crowd', ...Array.from({ length: 3_000 }, (_, i) => `10.2.${i >> 8}.${i & 255}:80`)),
  ['db.main', [instanceOf('10.0.0.9', { service: 'db.main', address: '10.0.0.9:5432' })]],
  ['ids', [instanceOf('x'.repeat(64), { service: 'ids', address: '10.0.0.5:8080' })]],
  hosts('k', '10.0.0.6:80'),
  ['down', [instanceOf('d', { service: 'down', address: '10.0.0.5:80', weight: 0 })]],
])
const folded = (text: string): string => text.replace(/[A-Z]/g, (letter) => letter.toLowerCase())
const directory = {
  freshness: { isKnown: true, stale: false, revision: 7 },
  instancesIgnoringCase: (name: string) =>
    [...services].find(([service]) => folded(service) === folded(name))?.[1],
  hasNameBelow: (name: string) =>
    [...services.keys()].some((service) => folded(service).endsWith(`.${folded(name)}`)),
}

const types = {
  A: 1,
  NS: 2,
  CNAME: 5,
  SOA: 6,
  TXT: 16,
  AAAA: 28,
  SRV: 33,
  DS: 43,
  IXFR: 251,
  AXFR: 252,
  ANY: 255,
}
type Type = keyof typeof types | number

interface Asked {
  readonly class?: number
  readonly flags?: number
  /** Times that the question is there. */
  readonly questions?: number
  /** OPT records, as they are on the wire. */
  readonly edns?: readonly Buffer[]
  readonly over?: 'udp' | 'tcp'
}

const recursionDesired = 0x0100

function nameBytes(name: string | readonly Buffer[]): Buffer {
  const labels = typeof name === 'string' ? name.split('.').map((label) => Buffer.from(label)) : name
  return Buffer.concat([...labels.flatMap((label) => [Buffer.of(label.length), label]), Buffer.of(0)])
}

function query(name: string | readonly Buffer[], type: Type, asked: Asked = {}): Buffer {
  const { questions = 1, edns = [], flags = recursionDesired } = asked
  const header = Buffer.alloc(12)
  ;[77, flags, questions, 0, 0, edns.length].forEach((value, i) => header.writeUInt16BE(value, 2 * i))
  const question = Buffer.concat([nameBytes(name), Buffer.alloc(4)])
  question.writeUInt16BE(typeof type === 'number' ? type : types[type], question.length - 4)
  question.writeUInt16BE(asked.class ?? 1, question.length - 2)
  return Buffer.concat([header, ...Array.from({ length: questions }, () => question), ...edns])
}

function opt({ size = 1_232, version = 0, flags = 0, options = '', owner = '00' } = {}): Buffer {
  const record = Buffer.alloc(10)
  record.writeUInt16BE(41, 0)
  record.writeUInt16BE(size, 2)
  record.writeUInt8(version, 5)
  record.writeUInt16BE(flags, 6)
  record.writeUInt16BE(options.length / 2, 8)
  return Buffer.concat([Buffer.from(owner, 'hex'), record, Buffer.from(options, 'hex')])
}

let server: DnsServer
beforeAll(async () => {
  const world = createNodeWorld({ dataFolder: '.', logger: { log: () => {} } })
  server = await DnsServer.start({ world, directory, listen: '127.0.0.1:0' })
})
afterAll(() => server.close())

async function overUdp(sent: Buffer): Promise<Buffer> {
  const socket = dgram.createSocket('udp4')
  try {
    return await new Promise((resolve, reject) => {
      socket.once('message', resolve).once('error', reject)
      socket.send(sent, Number(server.address.split(':')[1]), '127.0.0.1')
    })
  } finally {
    socket.close()
  }
}

/** All in one piece; as many answers are awaited. */
async function overTcp(...sent: readonly Buffer[]): Promise<Buffer[]> {
  const lengthOf = (packet: Buffer): Buffer => Buffer.of(packet.length >> 8, packet.length & 255)
  const connection = net.connect(Number(server.address.split(':')[1]), '127.0.0.1')
  connection.write(Buffer.concat(sent.flatMap((packet) => [lengthOf(packet), packet])))
  const replies: Buffer[] = []
  let rest = Buffer.alloc(0)
  for await (const chunk of connection) {
    rest = Buffer.concat([rest, chunk as Buffer])
    while (rest.length >= 2 && rest.length >= 2 + rest.readUInt16BE(0)) {
      replies.push(rest.subarray(2, 2 + rest.readUInt16BE(0)))
      rest = rest.subarray(2 + rest.readUInt16BE(0))
    }
    if (replies.length === sent.length) break
  }
  return replies
}

function recordText(record: packets.Answer): string {
  if (record.type === 'OPT') {
    const { ednsVersion, udpPayloadSize, flags, options } = record
    return `OPT ${ednsVersion} ${udpPayloadSize}${flags === 0 ? '' : ' do'}${options.length === 0 ? '' : ' options'}`
  }
  const data = 'data' in record ? record.data : ''
  if (record.type === 'SRV') return `SRV ${record.data.port} ${record.data.target}`
  if (record.type === 'SOA') return `SOA ${record.name} ${record.ttl}/${record.data.minimum}`
  return `${record.type} ${typeof data === 'string' ? data : JSON.stringify(data)}`
}

const codes = ['NOERROR', 'FORMERR', 'SERVFAIL', 'NXDOMAIN', 'NOTIMP', 'REFUSED']
const flagNames = { aa: 0x0400, tc: 0x0200, rd: 0x0100, ra: 0x0080, z: 0x0070 }

/** `NOERROR aa rd: A 10.0.0.1 / / OPT 0 1232`: answers, authorities and additionals. */
function read(reply: Buffer): string {
  expect(reply.readUInt16BE(0)).toBe(77)
  const packet = packets.decode(reply)
  const bits = reply.readUInt16BE(2)
  const set = Object.entries(flagNames).flatMap(([name, bit]) => ((bits & bit) === 0 ? [] : [name]))
  const isBadVersion = packet.additionals?.some((each) => each.type === 'OPT' && each.extendedRcode === 1)
  const code = isBadVersion === true && (bits & 0xf) === 0 ? 'BADVERS' : codes[bits & 0xf]
  const section = (records: packets.Answer[] = []): string => records.map(recordText).toSorted().join(', ')
  return `${[code, ...set].join(' ')}: ${[packet.answers, packet.authorities, packet.additionals].map(section).join(' / ')}`.replace(
    /[ /:]+$/,
    '',
  )
}

const no = 'SOA althing 5/5'
const host = 'CNAME web.example.org'
const ours = '.service.althing'

describe('a question', () => {
  test.each<[rule: string, name: string, type: Type, expected: string]>([
    ['1034 3.6.2: next to a CNAME there is nothing else', `alias${ours}`, 'A', `NOERROR aa rd: ${host}`],
    ['1034 3.6.2: nor for another type of address', `alias${ours}`, 'AAAA', `NOERROR aa rd: ${host}`],
    ['1034 3.6.2: nor an SRV', `alias${ours}`, 'SRV', `NOERROR aa rd: ${host}`],
    ['1034 3.6.2: nor an unknown type', `alias${ours}`, 65_280, `NOERROR aa rd: ${host}`],
    ['1034 4.3.2: the CNAME itself', `alias${ours}`, 'CNAME', `NOERROR aa rd: ${host}`],
    ['8482: ANY of an alias', `alias${ours}`, 'ANY', `NOERROR aa rd: ${host}`],
    ['1034 3.6.2: of one instance', `a0.alias${ours}`, 'SRV', `NOERROR aa rd: ${host}`],
    ['1034 3.6.2: with an address there is no CNAME', `mixed${ours}`, 'A', 'NOERROR aa rd: A 10.0.0.1'],
    ['1034 3.6.2: nor when it is asked for', `mixed${ours}`, 'CNAME', `NOERROR aa rd:  / ${no}`],
    ['1034 3.6.2: nor without an address of that type', `mixed${ours}`, 'AAAA', `NOERROR aa rd:  / ${no}`],
    ['1034 3.1: a name with its final dot', `final${ours}`, 'A', `NOERROR aa rd: ${host}`],
    ['5891 4.4: a host in other letters', `idn${ours}`, 'A', 'NOERROR aa rd: CNAME xn--bcher-kva.example'],
    ['1034 3.6.2: no alias of itself', `itself${ours}`, 'A', `NOERROR aa rd:  / ${no}`],
    [
      '1034 4.3.2: an alias of one of ours is followed',
      `another${ours}`,
      'A',
      'NOERROR aa rd: A 10.0.0.1, CNAME Api.service.althing, CNAME other.service.althing',
    ],
    [
      '1034 4.3.2: not where the CNAME is asked for',
      `another${ours}`,
      'CNAME',
      'NOERROR aa rd: CNAME other.service.althing',
    ],
    [
      '2308 2.1: an alias that leads nowhere',
      `dangling${ours}`,
      'A',
      `NXDOMAIN aa rd: CNAME nobody.service.althing / ${no}`,
    ],
    [
      '1034 5.2.2: a long way is not gone in one answer',
      `step0${ours}`,
      'A',
      `NOERROR aa rd: ${Array.from({ length: 8 }, (_, i) => `CNAME step${i + 1}.service.althing`).join(', ')}`,
    ],
    [
      '1034 5.2.2: aliases that go round',
      `ping${ours}`,
      'A',
      `NOERROR aa rd: CNAME pong.service.althing / ${no}`,
    ],
    ['4343 3: case makes no difference', 'aPI.SERVICE.althing', 'A', 'NOERROR aa rd: A 10.0.0.1'],
    ['2181 11: any bytes may be in a name', `ü ${ours}`, 'A', `NXDOMAIN aa rd:  / ${no}`],
    ['1035 5.1: a zone has any name', `mixed.service.Bad Orb.zone.althing`, 'A', 'NOERROR aa rd: A 10.0.0.1'],
    ['2181 5: no record comes twice', `ports${ours}`, 'A', 'NOERROR aa rd: A 10.0.0.7'],
    [
      '4007 11: an address of one link means nothing elsewhere',
      `link${ours}`,
      'AAAA',
      `NOERROR aa rd:  / ${no}`,
    ],
    [
      '3596 2.2: an IPv6 address, however it is written',
      `six${ours}`,
      'AAAA',
      'NOERROR aa rd: AAAA 1:2:3:4:5:6:7:8, AAAA ::, AAAA ::ffff:a00:1, AAAA fd00::a:1',
    ],
    ['2308 2.1: no such name', `nobody${ours}`, 'A', `NXDOMAIN aa rd:  / ${no}`],
    ['2308 2.2: no such type', `api${ours}`, 'TXT', `NOERROR aa rd:  / ${no}`],
    ['2308 2.2: nobody is well', `down${ours}`, 'A', `NOERROR aa rd:  / ${no}`],
    ['3597 5: an unknown type', `api${ours}`, 65_280, `NOERROR aa rd:  / ${no}`],
    ['8020 2: there is something below', `main${ours}`, 'A', `NOERROR aa rd:  / ${no}`],
    ['8020 2: below an id with dots, too', `0.9.db.main${ours}`, 'A', `NOERROR aa rd:  / ${no}`],
    ['8020 2: there is not', `x.api${ours}`, 'A', `NXDOMAIN aa rd:  / ${no}`],
    ['9156 2: step by step from the top', 'service.althing', 'NS', `NOERROR aa rd:  / ${no}`],
    ['1034 4.2.1: the zone', 'ALTHING', 'SOA', 'NOERROR aa rd: SOA ALTHING 5/5'],
    ['1034 4.2.1: its server', 'althing', 'NS', 'NOERROR aa rd: NS ns.althing'],
    ['2181 10.3: which is there', 'ns.althing', 'A', `NOERROR aa rd:  / ${no}`],
    ['4035 3.1.4: no signatures', 'althing', 'DS', `NOERROR aa rd:  / ${no}`],
    ['8482 4.2: ANY is short', `api${ours}`, 'ANY', 'NOERROR aa rd: HINFO {"cpu":"RFC8482","os":""}'],
    ['5936 5: no copies of the zone', 'althing', 'AXFR', 'REFUSED rd'],
    ['1995 4: nor of its changes', 'althing', 'IXFR', 'REFUSED rd'],
    ['1034 4.3.1: nothing is asked of others', 'example.org', 'A', 'REFUSED rd'],
    [
      '2782: the name of a service and a protocol',
      `_Api._tcp${ours}`,
      'SRV',
      'NOERROR aa rd: SRV 80 A0.Api.service.althing, SRV 81 A1.Api.service.althing /  / A 10.0.0.1, AAAA fd00::2',
    ],
    [
      '2782: where a CNAME is in the way',
      `_alias._tcp${ours}`,
      'SRV',
      'NOERROR aa rd: SRV 443 web.example.org',
    ],
    ['2782: that name has ports alone', `_api._udp${ours}`, 'A', `NOERROR aa rd:  / ${no}`],
    ['2782: and is below its protocol', `_tcp${ours}`, 'A', `NOERROR aa rd:  / ${no}`],
    [
      '2782: an id that does not fit gives way to the address',
      `ids${ours}`,
      'SRV',
      'NOERROR aa rd: SRV 8080 0a000005.ids.service.althing /  / A 10.0.0.5',
    ],
    ['2782: whose name has the address', `0A000005.ids${ours}`, 'A', 'NOERROR aa rd: A 10.0.0.5'],
    [
      '2782: a host is its own target',
      `mixed${ours}`,
      'SRV',
      'NOERROR aa rd: SRV 443 web.example.org, SRV 80 m0.mixed.service.althing /  / A 10.0.0.1',
    ],
  ])('%s: %s %s', async (_rule, name, type, expected) => {
    expect(read(await overUdp(query(name, type)))).toBe(expected)
  })

  test.each<[rule: string, name: string | readonly Buffer[], asked: Asked, expected: string]>([
    ['1035 4.1.1: recursion is as it was wished', `api${ours}`, { flags: 0 }, 'NOERROR aa: A 10.0.0.1'],
    ['1035 4.1.1: bits that mean nothing', `api${ours}`, { flags: 0x0070 }, 'NOERROR aa: A 10.0.0.1'],
    ['1035 4.1.1: an inverse query', `api${ours}`, { flags: 0x0800 }, 'NOTIMP'],
    ['1035 4.1.1: a status', `api${ours}`, { flags: 0x1000 }, 'NOTIMP'],
    ['2136 2.2: an update', 'althing', { flags: 0x2800 }, 'NOTIMP'],
    ['9619 4: no question', [], { questions: 0 }, 'FORMERR rd'],
    ['9619 4: several questions', `api${ours}`, { questions: 2 }, 'FORMERR rd'],
    ['1035 3.2.4: another class', `api${ours}`, { class: 3 }, 'REFUSED rd'],
    ['3597 3: an unknown class', `api${ours}`, { class: 300 }, 'REFUSED rd'],
    ['1035 6.2: of any class no server can be sure', `api${ours}`, { class: 255 }, 'NOERROR rd: A 10.0.0.1'],
    ['1035 2.3.4: a label of 63 bytes', `${'x'.repeat(63)}${ours}`, {}, `NXDOMAIN aa rd:  / ${no}`],
    ['1035 2.3.4: a label of 64 bytes', `${'x'.repeat(64)}${ours}`, {}, 'FORMERR rd'],
    ['1035 2.3.4: a name of 255 bytes', `${'x.'.repeat(118)}x${ours}`, {}, `NXDOMAIN aa rd:  / ${no}`],
    ['1035 2.3.4: a name of 257 bytes', `${'x.'.repeat(119)}x${ours}`, {}, 'FORMERR rd'],
    [
      '6891 6.1.1: EDNS is answered with EDNS',
      `api${ours}`,
      { edns: [opt()] },
      'NOERROR aa rd: A 10.0.0.1 /  / OPT 0 1232',
    ],
    [
      '6891 6.1.1: also where there is an error',
      'example.org',
      { edns: [opt()] },
      'REFUSED rd:  /  / OPT 0 1232',
    ],
    ['6891 6.1.1: two OPT records', `api${ours}`, { edns: [opt(), opt()] }, 'FORMERR rd'],
    [
      '6891 6.1.2: an OPT record with a name',
      `api${ours}`,
      { edns: [opt({ owner: '016100' })] },
      'FORMERR rd',
    ],
    [
      '6891 6.1.2: unknown options',
      `api${ours}`,
      { edns: [opt({ options: 'ffee0003010203' })] },
      'NOERROR aa rd: A 10.0.0.1 /  / OPT 0 1232',
    ],
    [
      '6891 6.1.3: a later version',
      `api${ours}`,
      { edns: [opt({ version: 1, options: 'ffee0000' })] },
      'BADVERS rd:  /  / OPT 0 1232',
    ],
    [
      '6891 6.1.4: unknown flags',
      `api${ours}`,
      { edns: [opt({ flags: 0x40 })] },
      'NOERROR aa rd: A 10.0.0.1 /  / OPT 0 1232',
    ],
    [
      '3225 3: the DO bit comes back',
      `api${ours}`,
      { edns: [opt({ flags: 0x8000 })] },
      'NOERROR aa rd: A 10.0.0.1 /  / OPT 0 1232 do',
    ],
  ])('%s', async (_rule, name, asked, expected) => {
    expect(read(await overUdp(query(name, 'A', asked)))).toBe(expected)
  })

  test.each([
    ['in the case in which it was sent', 'aPi.sERVICE.althinG'],
    [
      'with bytes that are no text',
      [Buffer.of(0xff, 0, 0x41), ...['service', 'althing'].map((label) => Buffer.from(label))],
    ],
    [
      'with a dot in a label, which is another name',
      [Buffer.from('db.main'), ...['service', 'althing'].map((label) => Buffer.from(label))],
    ],
  ])('comes back %s', async (_how, name) => {
    const sent = query(name, 'A')
    const reply = await overUdp(sent)
    expect(reply.subarray(12, sent.length)).toEqual(sent.subarray(12))
    expect(reply.readUInt8(3) & 0xf).toBe(typeof name === 'string' ? 0 : 3)
  })
})

describe('an answer', () => {
  const bits = (reply: Buffer): string => read(reply).split(':')[0] as string
  const counts = (reply: Buffer): number[] => [6, 8, 10].map((at) => reply.readUInt16BE(at))

  test('1035 4.1.4: has names once, and points at them', async () => {
    const reply = await overUdp(query(`api${ours}`, 'A'))
    expect(reply.subarray(-16).toString('hex')).toBe('c00c000100010000000500040a000001')
  })

  test('2782, 3597 4: but the target of an SRV is whole', async () => {
    const reply = await overUdp(query(`api${ours}`, 'SRV'))
    expect(reply.includes(nameBytes('A0.Api.service.althing'))).toBe(true)
    expect(reply.includes(nameBytes('A1.Api.service.althing'))).toBe(true)
  })

  test.each([
    ['without EDNS', [], 512],
    ['6891 6.2.3: with less than 512 bytes offered', [opt({ size: 100 })], 512],
    ['with EDNS', [opt({ size: 4_096 })], 1_232],
  ])('1035 4.2.1: that is too long for UDP is cut, and says so: %s', async (_how, edns, maxBytes) => {
    for (const type of ['A', 'SRV'] as const) {
      const reply = await overUdp(query(`many${ours}`, type, { edns }))
      expect(bits(reply)).toBe('NOERROR aa tc rd')
      expect(reply.length).toBeLessThanOrEqual(maxBytes)
      // It is as full as it can be.
      expect(reply.length).toBeGreaterThan(maxBytes - 60)
      expect(counts(reply)[2]).toBe(edns.length)
    }
  })

  test('2181 9: is not called cut when only the addresses beside do not all fit', async () => {
    const reply = await overUdp(query(`nine${ours}`, 'SRV'))
    expect(bits(reply)).toBe('NOERROR aa rd')
    expect(counts(reply)[0]).toBe(9)
    expect(counts(reply)[2]).toBeLessThan(9)
  })

  test('1035 4.2.2, 7766 6.2.1: has all over TCP, one after the other on a connection', async () => {
    const asked = [query(`many${ours}`, 'A'), query(`api${ours}`, 'A'), query(`crowd${ours}`, 'SRV')]
    const [many, api, crowd] = (await overTcp(...asked)) as [Buffer, Buffer, Buffer]
    expect([bits(many), counts(many)]).toEqual(['NOERROR aa rd', [300, 0, 0]])
    expect(read(api)).toBe('NOERROR aa rd: A 10.0.0.1')
    // A thousand are drawn.
    expect([bits(crowd), counts(crowd)[0]]).toEqual(['NOERROR aa rd', 1_000])
  })
})
