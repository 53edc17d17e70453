// The Kafka requests that the adapter sends, each in the versions that it can use, the preferred one first.
import * as kafka from '@platformatic/kafka'

export type KafkaRequest<Fields extends unknown[], Answer> = readonly kafka.API<Fields, Answer>[]

function versions<Fields extends unknown[], Answer>(
  preferred: kafka.API<Fields, Answer>,
  ...older: NoInfer<KafkaRequest<Fields, Answer>>
): KafkaRequest<Fields, Answer> {
  return [preferred, ...older]
}

export const requests = {
  metadata: versions(kafka.metadataV4.api, kafka.metadataV1.api),
  listOffsets: versions(kafka.listOffsetsV2.api),
  createTopics: versions(kafka.createTopicsV4.api, kafka.createTopicsV2.api),
  deleteTopics: versions(kafka.deleteTopicsV1.api),
  deleteRecords: versions(kafka.deleteRecordsV0.api),
  describeConfigs: versions<
    Parameters<typeof kafka.describeConfigsV0.createRequest>,
    kafka.describeConfigsV0.DescribeConfigsResponse
  >(kafka.describeConfigsV1.api, kafka.describeConfigsV0.api),
  alterConfigs: versions(kafka.incrementalAlterConfigsV0.api),
  findCoordinator: versions(kafka.findCoordinatorV1.api),
  offsetCommit: versions(kafka.offsetCommitV3.api),
  offsetDelete: versions(kafka.offsetDeleteV0.api),
  offsetFetch: versions(kafka.offsetFetchV7.api, kafka.offsetFetchV3.api),
  initProducerId: versions(kafka.initProducerIdV0.api),
  /** Unlike the older versions, it fails once another producer has the transactional id (KIP-360). */
  bumpEpoch: versions(kafka.initProducerIdV3.api),
  addOffsetsToTxn: versions(kafka.addOffsetsToTxnV0.api),
  addPartitionsToTxn: versions(kafka.addPartitionsToTxnV0.api),
  txnOffsetCommit: versions(kafka.txnOffsetCommitV0.api),
  endTxn: versions(kafka.endTxnV0.api),
}
