import { X509Certificate } from 'node:crypto'
import { errorText } from '../../core/base/error-text.ts'
import type { Clock } from '../../core/contracts/world.ts'
import type { NodeVitals } from '../../cluster/node/node-status.ts'
import { isPipe, readPlainFile } from '../../world/input-file.ts'

export type CertificateVitals = Pick<NodeVitals, 'certificates' | 'unreadableCertificates'>

/** How often the files are read. Certificates are renewed days before they expire, so a minute is enough. */
const checkEveryMs = 60_000
/** Sooner while a file is unreadable: it may be half written, or an operator may be fixing it. */
const retryEveryMs = 5_000
const maxProblemLength = 200
const pemBegin = '-----BEGIN CERTIFICATE-----'
const pemBlock = /-----BEGIN CERTIFICATE-----[\s\S]+?-----END CERTIFICATE-----/g

/** Returns a cached reader of when each PEM file's first certificate expires, and which files are unreadable. */
export function certificateEnds(
  clock: Clock,
  files: readonly (string | undefined)[],
): () => CertificateVitals {
  const paths = [...new Set(files.filter((file) => file !== undefined))]
  let cached: CertificateVitals = {}
  let nextCheckMs = Number.NEGATIVE_INFINITY
  return () => {
    const nowMs = clock.monotonicMs()
    if (paths.length > 0 && nowMs >= nextCheckMs) {
      cached = readAll(paths)
      nextCheckMs = nowMs + (cached.unreadableCertificates === undefined ? checkEveryMs : retryEveryMs)
    }
    return cached
  }
}

function readAll(paths: readonly string[]): CertificateVitals {
  const certificates: { file: string; endsWallMs: number }[] = []
  const unreadableCertificates: { file: string; problem: string }[] = []
  for (const file of paths) {
    try {
      if (isPipe(file)) continue
      certificates.push({ file, endsWallMs: endOf(readPlainFile(file)) })
    } catch (error) {
      const problem = errorText(error)
      unreadableCertificates.push({ file, problem: problem.slice(0, maxProblemLength) })
    }
  }
  return { certificates, ...(unreadableCertificates.length === 0 ? {} : { unreadableCertificates }) }
}

/** The earliest expiry in a PEM text. Throws if it has no certificate, or a truncated or invalid one. */
function endOf(text: string): number {
  const blocks = text.match(pemBlock) ?? []
  if (blocks.length < text.split(pemBegin).length - 1)
    throw new Error('the file ends in the middle of a certificate')
  if (blocks.length === 0) throw new Error('the file contains no PEM certificate')
  return Math.min(...blocks.map((pem) => Date.parse(new X509Certificate(pem).validTo)))
}
