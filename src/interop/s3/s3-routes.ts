// Routes each S3 request to its operation. A parameter or `x-amz-` header that the operation does not know is
// refused, because ignoring it would look like success.
import {
  createBucket,
  deleteBucket,
  getBucketLocation,
  getBucketVersioning,
  headBucket,
  listBuckets,
} from './bucket-calls.ts'
import { checksumNames } from './checksums.ts'
import { listMultipartUploads, listObjects, listObjectsV2, listObjectVersions } from './list-calls.ts'
import {
  copyObject,
  deleteObject,
  deleteObjects,
  getObject,
  getObjectTagging,
  putObject,
} from './object-calls.ts'
import { contentHeaders } from './object-headers.ts'
import type { S3Call, S3Reply } from './s3-call.ts'
import { notOffered } from './s3-error.ts'
import {
  abortMultipartUpload,
  completeMultipartUpload,
  createMultipartUpload,
  listParts,
  uploadPart,
  uploadPartCopy,
} from './upload-calls.ts'

/** A route applies if the query has its selector, or that is `''`. The first one that applies wins. */
type Route = readonly [selector: string, run: (call: S3Call) => Promise<S3Reply>, ...parameters: string[]]

const listing = ['prefix', 'delimiter', 'encoding-type']
const reading = ['versionId', 'partNumber', ...contentHeaders.map((name) => `response-${name}`)]
const copySource = 'x-amz-copy-source'

const routes: Readonly<Record<string, readonly Route[]>> = {
  'GET service': [['', listBuckets, 'prefix', 'max-buckets', 'continuation-token']],
  'PUT bucket': [['', createBucket]],
  'HEAD bucket': [['', headBucket]],
  'DELETE bucket': [['', deleteBucket]],
  'POST bucket': [['delete', deleteObjects]],
  'GET bucket': [
    ['location', getBucketLocation],
    ['versioning', getBucketVersioning],
    ['uploads', listMultipartUploads, ...listing, 'max-uploads', 'key-marker', 'upload-id-marker'],
    ['versions', listObjectVersions, ...listing, 'max-keys', 'key-marker', 'version-id-marker'],
    ['list-type', listObjectsV2, ...listing, 'max-keys', 'continuation-token', 'start-after', 'fetch-owner'],
    ['', listObjects, ...listing, 'max-keys', 'marker'],
  ],
  'PUT object': [
    ['uploadId', (call) => (call.headers.has(copySource) ? uploadPartCopy : uploadPart)(call), 'partNumber'],
    ['', (call) => (call.headers.has(copySource) ? copyObject : putObject)(call)],
  ],
  'HEAD object': [['', getObject, ...reading]],
  'GET object': [
    ['uploadId', listParts, 'max-parts', 'part-number-marker'],
    ['tagging', getObjectTagging, 'versionId'],
    ['', getObject, ...reading],
  ],
  'POST object': [
    ['uploads', createMultipartUpload],
    ['uploadId', completeMultipartUpload],
  ],
  'DELETE object': [
    ['uploadId', abortMultipartUpload],
    ['', deleteObject, 'versionId'],
  ],
}

/** The names of the supported headers, without `x-amz-`. */
const knownHeaders = new RegExp(
  `^(${[
    'meta-.*|date|content-sha256|decoded-content-length|trailer|user-agent|api-version|te',
    `sdk-checksum-algorithm|checksum-(algorithm|type|mode|${checksumNames.join('|')})|mp-object-size`,
    'copy-source(-range|-if-(none-)?match|-if-(un)?modified-since)?|(metadata|tagging)-directive',
  ].join('|')})$`,
)

/** Header values that ask only for what the endpoint does anyway. */
const harmless: Readonly<Record<string, readonly string[]>> = {
  'x-amz-acl': ['private', 'bucket-owner-full-control'],
  'x-amz-storage-class': ['STANDARD'],
  'x-amz-object-ownership': ['BucketOwnerEnforced'],
  'x-amz-bucket-object-lock-enabled': ['false'],
  'x-amz-bypass-governance-retention': ['true', 'false'],
  'x-amz-tagging': [''],
}

export function answer(call: S3Call): Promise<S3Reply> {
  const { method, path, key, query, headers } = call
  const resource = key === '' ? 'bucket' : 'object'
  const kind = `${method} ${path === '/' ? 'service' : resource}`
  const route = routes[kind]?.find(([selector]) => selector === '' || query.has(selector))
  if (route === undefined) throw notOffered(`this ${kind}`)
  const [selector, run, ...parameters] = route
  const other = [...query.keys()].find((name) => ![selector, 'x-id', ...parameters].includes(name))
  if (other !== undefined) throw notOffered(`${kind} with ?${other}`)
  for (const [name, value] of headers) {
    if (!name.startsWith('x-amz-') || knownHeaders.test(name.slice('x-amz-'.length))) continue
    if (harmless[name]?.includes(value) !== true) throw notOffered(`the header ${name}`)
  }
  // The partial body would be stored as the whole object.
  if (method === 'PUT' && headers.has('content-range')) throw notOffered('Content-Range for a put')
  return run(call)
}
