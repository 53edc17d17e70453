// The files of `deploy` as their own tools judge them, and the settings that the life of a cluster does not reach.
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { version } from '../../../src/core/base/version.ts'
import { hasOpenssl, TestAuthority } from '../../../src/world/certificates.test-support.ts'
import { removeScratchFolders, scratchFolder } from '../support/scratch-folder.ts'
import { effort } from '../../levels/level.ts'
import { backupOf, chartFolder, helm, manifestOf, nodesOf, render } from './chart.ts'
import { dockerCompose, renderServices } from './compose.ts'
import { findProgram, inDeploy, missing, present, type Program } from './deployment.ts'
import { image } from './image.ts'
import { busybox, Stage } from './stage.ts'

afterAll(removeScratchFolders)

function needs(programs: Parameters<typeof missing>[0]): void {
  const lack = missing(programs)
  beforeEach(({ skip }) => skip(lack !== undefined, lack))
}

async function stageFor(node: Program): Promise<Stage> {
  const stage = await Stage.create([node])
  onTestFinished(() => stage.close())
  return stage
}

test('the files name the version of the package', () => {
  const read = (file: string): string => readFileSync(inDeploy(file), 'utf8')
  expect(read('Dockerfile')).toContain(`ARG VERSION=${version}\n`)
  expect(read('compose.yaml')).toContain(`:-althing:${version}}`)
  expect(read('helm/althing/Chart.yaml')).toContain(`appVersion: "${version}"`)
})

describe('the image', () => {
  needs({ busybox })

  test('runs a node that needs a secret, passes its health check and stops on its signal', async () => {
    expect(image.user).toMatch(/^[1-9]\d*:/)
    const volumes = { [image.volume]: 'data', '/etc/althing': 'secret' }
    const node = { host: 'container', argv: [...image.entrypoint, ...image.command], env: image.env, volumes }
    const stage = await stageFor(node)
    const healthCheck = { argv: image.healthCheck }
    await expect(stage.run(node)).rejects.toThrow(/cluster\.secret/)
    expect(await stage.passes(node, healthCheck)).toBe(false)
    stage.write(node, '/etc/althing/cluster.secret', crypto.randomUUID())
    const child = stage.start(node)
    await stage.untilPasses(node, child, healthCheck)
    expect(await stage.stop({ ...image, graceMs: 60_000 }, child)).toBe(0)
  })
})

describe('the Compose file', () => {
  needs({ 'docker-compose': dockerCompose })

  test('publishes ports to this machine only', () => {
    const ports = Object.values(renderServices()).flatMap((service) => service.ports ?? [])
    expect(new Set(ports.map((port) => port.host_ip))).toEqual(new Set(['127.0.0.1']))
  })
})

describe('the systemd units', () => {
  needs({ 'systemd-analyze': findProgram('systemd-analyze') })

  test('pass systemd-analyze verify without a warning', () => {
    const folder = scratchFolder('units')
    const units = readdirSync(inDeploy('systemd')).filter((name) => name !== 'node.env')
    for (const name of units) {
      const text = readFileSync(inDeploy('systemd', name), 'utf8')
      writeFileSync(join(folder, name), text.replace('/opt/althing/node_modules/.bin/althing', '/bin/true'))
    }
    const { status, stderr } = spawnSync(
      'systemd-analyze',
      ['verify', ...units.map((name) => join(folder, name))],
      { encoding: 'utf8' },
    )
    // It also judges the units of this machine that ours refer to.
    expect(stderr.split('\n').filter((line) => line.includes('althing'))).toEqual([])
    expect(status, stderr).toBe(0)
  })
})

describe('the Helm chart', () => {
  needs({ helm, busybox, openssl: hasOpenssl ? 'openssl' : undefined })

  test('passes helm lint', () => {
    const args = ['lint', '--strict', chartFolder, '--set=image.repository=althing,restore=true']
    const { status, stdout } = spawnSync(present(helm, 'helm'), args, { encoding: 'utf8' })
    expect(status, stdout).toBe(0)
  })

  test('lets the nodes find each other before they are ready, and stops one at a time', () => {
    const manifests = render()
    expect(manifestOf(manifests, 'Service', 'althing-nodes').spec).toMatchObject({
      publishNotReadyAddresses: true,
    })
    expect(manifestOf(manifests, 'PodDisruptionBudget').spec).toMatchObject({ maxUnavailable: 1 })
    expect(manifestOf(manifests, 'StatefulSet').spec).toMatchObject({
      podManagementPolicy: 'Parallel',
      selector: { matchLabels: { 'althing/founders': '3' } },
      template: { spec: { enableServiceLinks: false, securityContext: { runAsNonRoot: true } } },
    })
  })

  test('lets a large store and its backup keep their keys on disk', () => {
    const manifests = render('quotaMiB=8192,memoryMiB=1024,restore=true')
    for (const each of [
      manifestOf(manifests, 'CronJob', 'althing-backup'),
      manifestOf(manifests, 'StatefulSet'),
    ])
      expect(JSON.stringify(each)).toMatch(/"1024Mi".*"mountPath":"\/tmp".*"emptyDir"/)
  })

  test('doors is the older name of endpoints', () => {
    const under = (name: string) => `${name}.etcd=true,${name}.zookeeper=true,${name}.certificate=a`
    const manifests = render(under('endpoints'))
    expect(JSON.stringify(manifests)).toContain('--etcd=')
    expect(render(under('doors'))).toEqual(manifests)
    expect(render(under('endpoints'), 'doors.etcd=false')).toEqual(manifests)
  })

  test('holds no secret, so an upgrade changes none', () => {
    const manifests = render()
    expect(manifests.map(({ kind }) => kind)).not.toContain('Secret')
    expect(render()).toEqual(manifests)
  })

  test.each([
    ['image.repository=', /image\.repository is empty/],
    ['replicas=2', /replicas.*1, 3, 5/],
    ['backup.kep=3', /kep/],
    ['backup.keep=0', /backup.keep/],
    ['storage.size=10', /storage.size/],
    ['memoryMiB=512', /memoryMiB is 512, but a store of 512 MiB needs 1024/],
    ['security.secret=a,security.certificates=b', /Give one of them/],
    ['endpoints.etcd=true', /Set endpoints\.certificate/],
    ['doors.etcd=true', /Set endpoints\.certificate/],
    ['doors.etdc=true', /etdc/],
    ['metrics.podMonitor=true', /Set http\.certificate/],
  ])('refuses %s', (value, message) => {
    expect(() => render(value)).toThrow(new RegExp(`Error: [^]*${message.source}`))
  })

  test.each([
    ['security.certificates=nodes', false],
    ...effort<[string, boolean][]>(
      [],
      [
        ['http.certificate=web,doors.certificate=doors', false],
        ['http.insecure=true,doors.insecure=true', true],
      ],
    ),
  ])('with %s, a node opens its doors, passes its probes and is backed up', async (values, isOpen) => {
    const manifests = render(
      values,
      'replicas=1,doors.etcd=true,doors.zookeeper=true,metrics.podMonitor=true',
    )
    const node = present(nodesOf(manifests)[0], 'node')
    const stage = await stageFor(node)
    fillSecrets(stage, node)
    const child = stage.start(node)
    await stage.untilPasses(node, child, node.readiness)
    expect(await stage.passes(node, present(node.liveness, 'probe'))).toBe(true)
    expect(Object.keys(await child.event({ event: 'listening' }))).toEqual(
      expect.arrayContaining(['etcd', 'zookeeper']),
    )
    const scheme = isOpen ? 'http' : 'https'
    expect(manifestOf(manifests, 'PodMonitor').spec).toMatchObject({
      podMetricsEndpoints: [{ scheme, path: '/metrics' }],
    })
    expect(await stage.passes(node, { url: `${scheme}://${node.host}:7500/metrics` })).toBe(isOpen)
    expect(await stage.run(backupOf(manifests))).toContain('.bak')
  })
})

/** Each Secret gets every key that the chart may ask for. */
function fillSecrets(stage: Stage, node: Program): void {
  const authority = new TestAuthority(scratchFolder('authority'))
  const { certFile, keyFile } = authority.issue('althing-node')
  for (const mount of Object.keys(node.volumes).filter((path) => path.startsWith('/etc/'))) {
    stage.write(node, `${mount}/cluster.secret`, crypto.randomUUID())
    for (const [key, file] of Object.entries({
      'ca.crt': authority.caFile,
      'tls.crt': certFile,
      'tls.key': keyFile,
    }))
      stage.write(node, `${mount}/${key}`, readFileSync(file))
  }
}
