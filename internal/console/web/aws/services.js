// The APIs that the console calls, by their names in the AWS CLI.

/**
 * Services with a target speak AWS's JSON protocol, those with a version the Query protocol.
 *
 * @type {Record<AWS.Service, { signingName: string, target?: string, version?: string }>}
 */
export const services = {
  kms: { signingName: 'kms', target: 'TrentService' },
  cloudhsmv2: { signingName: 'cloudhsm', target: 'BaldrApiService' },
  cloudtrail: { signingName: 'cloudtrail', target: 'CloudTrail_20131101' },
  keyward: { signingName: 'keyward', target: 'Keyward' },
  organizations: { signingName: 'organizations', target: 'AWSOrganizationsV20161128' },
  ec2: { signingName: 'ec2', version: '2016-11-15' },
  iam: { signingName: 'iam', version: '2010-05-08' },
  sts: { signingName: 'sts', version: '2011-06-15' },
}
