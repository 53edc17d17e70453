import { execFileSync } from 'node:child_process'
import { parseAllDocuments } from 'yaml'
import {
  type DeployedNode,
  type Deployment,
  findProgram,
  inDeploy,
  present,
  type Probe,
  type Program,
  readPage,
} from './deployment.ts'
import { image } from './image.ts'

export const helm = findProgram('helm', 'kubernetes-helm')
export const chartFolder = inDeploy('helm', 'althing')

interface KubernetesProbe {
  readonly exec?: { readonly command: readonly string[] }
  readonly httpGet?: { readonly scheme: string; readonly port: number; readonly path: string }
}

interface Container {
  readonly command?: readonly string[]
  readonly args?: readonly string[]
  readonly env: readonly {
    readonly name: string
    readonly value?: string
    readonly valueFrom?: {
      readonly fieldRef?: { readonly fieldPath: string }
      readonly secretKeyRef?: { readonly name: string; readonly key: string }
    }
  }[]
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[]
  readonly livenessProbe?: KubernetesProbe
  readonly readinessProbe?: KubernetesProbe
}

interface Pod {
  readonly containers: readonly [Container]
  readonly initContainers?: readonly [Container]
  readonly terminationGracePeriodSeconds: number
  readonly volumes: readonly {
    readonly name: string
    readonly secret?: { readonly secretName: string }
    readonly persistentVolumeClaim?: { readonly claimName: string }
  }[]
}

/** The fields that the tests read, of all kinds. */
export interface Manifest {
  readonly kind: string
  readonly metadata: { readonly name: string }
  readonly spec: {
    readonly replicas: number
    readonly serviceName: string
    readonly template: { readonly spec: Pod }
    readonly jobTemplate: Pick<Manifest, 'spec'>
  }
}

/** Throws with Helm's message. */
export function render(...values: readonly string[]): readonly Manifest[] {
  const sets = ['image.repository=registry.example/althing', ...values].map((each) => `--set=${each}`)
  const args = ['template', 'althing', chartFolder, '--namespace=shop', '--kube-version=1.31.0', ...sets]
  const text = execFileSync(present(helm, 'helm'), args, { encoding: 'utf8', stdio: 'pipe' })
  return parseAllDocuments(text).map((document) => document.toJS() as Manifest)
}

export function manifestOf(manifests: readonly Manifest[], kind: string, name = 'althing'): Manifest {
  return present(
    manifests.find((each) => each.kind === kind && each.metadata.name === name),
    `${kind} ${name}`,
  )
}

export function nodesOf(manifests: readonly Manifest[]): readonly DeployedNode[] {
  const { metadata, spec } = manifestOf(manifests, 'StatefulSet')
  const pod = spec.template.spec
  const [container] = pod.containers
  return Array.from({ length: spec.replicas }, (_, i) => {
    const name = `${metadata.name}-${i}`
    const host = `${name}.${spec.serviceName}.shop.svc.cluster.local`
    return {
      ...programOf(pod, container, { name, host }),
      stopSignal: image.stopSignal,
      graceMs: pod.terminationGracePeriodSeconds * 1_000,
      liveness: probeOf(host, container.livenessProbe),
      readiness: probeOf(host, container.readinessProbe),
      init: pod.initContainers && programOf(pod, pod.initContainers[0], { name, host }),
    }
  })
}

export function backupOf(manifests: readonly Manifest[], token?: string): Program {
  const pod = manifestOf(manifests, 'CronJob', 'althing-backup').spec.jobTemplate.spec.template.spec
  return programOf(pod, pod.containers[0], { name: 'backup', host: 'backup', token })
}

export function chartDeployment(): Deployment {
  const manifests = render('backup.keep=2')
  const argv = ['althing', 'access', 'secret', '/etc/new/cluster.secret']
  return {
    nodes: nodesOf(manifests),
    restoring: nodesOf(render('restore=true')),
    setup: { host: 'operator', argv, env: {}, volumes: { '/etc/new': 'althing-secret' } },
    backup: (token) => backupOf(manifests, token),
    joinFile: '/etc/althing/join/althing-2',
    page: readPage('kubernetes.md'),
  }
}

/** As a kubelet does it: `$(NAME)` stands for a variable that was defined before. */
function programOf(
  pod: Pod,
  container: Container,
  { name, host, token }: { name: string; host: string; token?: string | undefined },
): Program {
  const env: Record<string, string> = { ...image.env }
  const expand = (text: string): string =>
    text.replaceAll(/\$\((\w+)\)/g, (all, key: string) => env[key] ?? all)
  for (const { name: key, value, valueFrom: { fieldRef, secretKeyRef: secret } = {} } of container.env) {
    if (value !== undefined) env[key] = expand(value)
    else if (fieldRef?.fieldPath === 'metadata.name') env[key] = name
    else if (token !== undefined && secret?.name === 'althing-backup' && secret.key === 'token')
      env[key] = token
  }
  const volumes = container.volumeMounts.map(({ name: mounted, mountPath }) => {
    const { secret, persistentVolumeClaim } = pod.volumes.find((each) => each.name === mounted) ?? {}
    return [
      mountPath,
      secret?.secretName ?? persistentVolumeClaim?.claimName ?? `${mounted}-${name}`,
    ] as const
  })
  const argv = [...(container.command ?? image.entrypoint), ...(container.args ?? [])].map(expand)
  return { host, argv, env, volumes: Object.fromEntries(volumes) }
}

function probeOf(host: string, { exec, httpGet }: KubernetesProbe = {}): Probe {
  if (exec !== undefined) return { argv: exec.command }
  const { scheme, port, path } = present(httpGet, 'probe')
  return { url: `${scheme.toLowerCase()}://${host}:${port}${path}` }
}
