// The operations that the console calls, with the types of their inputs and outputs.
import type * as cloudhsmv2 from '@aws-sdk/client-cloudhsm-v2'
import type * as cloudtrail from '@aws-sdk/client-cloudtrail'
import type * as kms from '@aws-sdk/client-kms'

/** Operations of a client of AWS's SDK: [input, output] by name. */
type Of<Client> = {
  [K in keyof Client as K extends `${infer Name}Command` ? Name : never]: Client[K] extends new (...args: any) => {
    input: infer I
    resolveMiddleware(...args: any[]): (...args: any[]) => Promise<{ output: infer O }>
  } ? [I, O] : never
}

/** The SDK marks all members of outputs as optional, although most are always there. */
type Present<T> = T extends Date | Uint8Array ? T : T extends (infer E)[] ? Present<E>[] : T extends object ? { [K in keyof T]-?: Present<NonNullable<T[K]>> } : T

// The types of CloudHSM that can be had are of 2023. These members are newer.
type Mode = 'FIPS' | 'NON_FIPS'
declare module '@aws-sdk/client-cloudhsm-v2/dist-types/models/models_0' {
  interface CreateClusterRequest { Mode?: Mode }
  interface Cluster { Mode?: Mode }
  interface Backup { Mode?: Mode; HsmType?: string }
}

declare global {
  namespace AWS {
    interface Services {
      kms: Of<typeof kms>
      cloudhsmv2: Of<typeof cloudhsmv2>
      cloudtrail: Of<typeof cloudtrail>
      keyward: {
        GetCallerPermissions: [{ KeyId?: string; Actions?: string[] }, { Allowed: string[]; Denied: string[]; Conditional?: string[]; Version?: string }]
        GetClock: [{}, { Time: Date; SecondsAhead: number }]
        GetOutageGrace: [{}, { Seconds: number; SilentNodes: string[] }]
        ListEndingKeys: [{ WithinDays?: number; MaxResults?: number; NextToken?: string }, { Keys: EndingKey[]; Hidden: boolean; NextToken?: string }]
        ListEndings: [{}, { Endings: Ending[]; Problem?: string }]
        InspectHsmKeys: [{ ClusterId: string; Text?: string; MaxResults?: number }, { Keys: HsmKey[]; Matching: number; Time: Date; FromBackup: boolean }]
        FindLastCopies: [{ BackupIds: string[] }, { Keys: { KeyId: string; Region: string; Alias: string }[] }]
        FindLostKeys: [{ ClusterId: string }, { Material: LostMaterial[] }]
        ListOrphanedKeyMaterial: [{ CustomKeyStoreId: string }, { KeyArns: string[]; Kept: { Label: string; Reason: string; BackingKeyId: string }[] }]
        RestoreKeys: [{ ClusterId: string; KeyIds: string[]; Username: string; Password: string }, { Keys: LostMaterial[] }]
        ListHsmUsers: [{ ClusterId: string }, HsmUsers]
        ListHsmMachines: [{}, { Machines: Machine[] }]
        ListUserActivity: [{ MaxResults?: number; NextToken?: string }, { Users: UserActivity[]; NextToken?: string }]
        ListAdministrators: [{}, { Principals: Administrator[]; Incomplete: boolean }]
        ListTrustedEntities: [{ MaxResults?: number; NextToken?: string }, { Entities: TrustedEntity[]; NextToken?: string }]
        ListSignInProviders: [{}, { Providers: ProviderWithoutUrl[]; InstallationProviders: InstallationProvider[]; Region: string }]
        ListSignInClients: [{}, { Clients: SignInClient[] }]
        RevokeSessions: [
          { RoleName?: string; ProviderId?: string; Person?: string; Removed?: boolean },
          { Sessions: number; Suspects: number; Spared: boolean; Unnamed: string[]; SourceIdentities?: string[]; CutoffTime: Date; SilentNodes: string[] },
        ]
        ReadmitPerson: [{ Person: string }, { CutoffTime: Date }]
        ListRevokedPeople: [{}, { People: { Person: string; ProviderArn?: string; Time: Date }[] }]
        ListWarnings: [{}, { Warnings: string[] }]
        RehearseIamCalls: [{ Calls: { Operation: string; Input: string }[]; KeyIds?: string[] }, { Keys: { KeyId: string; Allowed: string[] }[] }]
        CheckPolicy: [{ PolicyDocument: string; PolicyType: PolicyType; KeyId?: string }, { Findings: PolicyFinding[] }]
        FindKeys: [FindKeys, { Keys: FoundKey[]; Total: number; Hidden: number; NextToken?: string }]
        ListKeyInventory: [InventoryRequest, InventoryPage]
        ListInstallationKeys: [InventoryRequest, InventoryPage]
        GetHistory: [
          { Resources?: string[]; Since?: Date; MaxResults?: number; NextToken?: string },
          { Events: Output<'cloudtrail', 'LookupEvents'>['Events']; KeyNames?: KeyName[]; NextToken?: string; CompleteSince?: Date },
        ]
        FindEvents: [
          Pick<Input<'cloudtrail', 'LookupEvents'>, 'LookupAttributes' | 'StartTime' | 'EndTime' | 'MaxResults' | 'NextToken'> &
            { OnlyRefused?: boolean; OnlyDenied?: boolean; OnlyCryptographic?: boolean; RequestId?: string; AuthorizationId?: string; ResolveNames?: boolean },
          { Events: Output<'cloudtrail', 'LookupEvents'>['Events']; KeyNames?: KeyName[]; NextToken?: string; ReachedTime?: Date; CompleteSince?: Date },
        ]
        ExplainRefusal: [{ AuthorizationId: string }, { ActionName: string; Resource: string; Reasons: RefusalReason[] }]
        ExplainPermission: [{ PrincipalArn: string; ActionName: string; KeyId?: string; EncryptionContext?: Record<string, string> }, { Allowed: boolean; By?: string }]
        GetActivity: [{}, { Days: DayOfActivity[]; CountedSince: Date; Time: Date; Minutes: MinuteOfActivity[]; Failures?: Failures; UncountedTime?: Date }]
        DescribeInstallation: [{}, { LastBackupTime?: Date; BackedUpElsewhere: boolean; BackupOverdue: boolean; Temporary?: boolean; HasNodes: boolean; Machines: Machine[]; Exposure?: { Keys: number; SinceTime?: Date; ChangesSinceTime?: Date; Continuous: boolean; Behind: boolean; FileMissing: boolean; FileConfirmed: boolean; DelaySeconds: number } }]
        ListSeals: [{}, { Seals: Seal[]; Risk?: string; Secret: number; Rotating: boolean; RotationTime?: Date; Problem?: string; HasNodes: boolean }]
        GetKeyUse: [{ KeyId: string; Since?: Date; Until?: Date }, { Uses: DayOfUse[]; CountedSince: Date }]
        ListKeyAccess: [{ KeyId: string; PrincipalArns?: string[]; MaxResults?: number; NextToken?: string }, { Principals: KeyAccess[]; NextToken?: string }]
        OpenAccountSession: [{ AccountId: string }, { AccessKeyId: string; SecretAccessKey: string; SessionToken: string }]
        DiagnoseScope: [{}, { Status: 'well' | 'at risk' | 'broken' | 'unknown'; Problems?: string[] }]
        ListScopes: [{}, { Scopes: Scope[]; Account: string; AllAccounts: boolean; Omissions?: string[]; CountsMissing: boolean }]
        ListLockedKeys: [{ KeyId?: string; WithoutPrincipalArn?: string }, { Keys: LockedKey[]; Truncated: boolean; Incomplete: boolean }]
        DiagnoseKeyStore: [{ CustomKeyStoreId?: string }, { KeyStores: Diagnosis[]; Clients?: Clients; Clusters?: Check[]; Warnings?: string[]
          Overloaded?: boolean; ReportedEndings?: EndingRef[]
          ClusterSummaries?: Check[]; Unchecked?: Unknown[] }]
      }
      // AWS's SDKs for the following have types of tens of megabytes. These are the parts that the console uses.
      ec2: {
        DescribeVpcs: [{}, { Vpcs: Vpc[] }]
        DescribeSubnets: [{ SubnetIds?: string[] }, { Subnets: Subnet[] }]
        DescribeNetworkInterfaces: [{ Filters: { Name: string; Values: string[] }[] }, { NetworkInterfaces: NetworkInterface[] }]
        DeleteNetworkInterface: [{ NetworkInterfaceId: string }, {}]
        DescribeSecurityGroups: [{}, { SecurityGroups: SecurityGroup[] }]
        DescribeSecurityGroupRules: [{ Filters?: { Name: string; Values: string[] }[] }, { SecurityGroupRules: SecurityGroupRule[] }]
        AuthorizeSecurityGroupIngress: [{ GroupId: string; IpPermissions: IpPermission[] }, {}]
        AuthorizeSecurityGroupEgress: [{ GroupId: string; IpPermissions: IpPermission[] }, {}]
        RevokeSecurityGroupIngress: [{ GroupId: string; SecurityGroupRuleIds: string[] }, {}]
        RevokeSecurityGroupEgress: [{ GroupId: string; SecurityGroupRuleIds: string[] }, {}]
        DescribeNetworkAcls: [{}, { NetworkAcls: NetworkAcl[] }]
        CreateNetworkAclEntry: [Omit<AclEntry, 'PortRange'> & { NetworkAclId: string; PortRange?: PortRange }, {}]
        DeleteNetworkAclEntry: [{ NetworkAclId: string; RuleNumber: number; Egress: boolean }, {}]
        ReplaceNetworkAclAssociation: [{ AssociationId: string; NetworkAclId: string }, {}]
      }
      organizations: {
        CreateOrganization: [{}, {}]
        ListRoots: [{}, { Roots: { Id: string; Name: string }[] }]
        ListAccounts: [{}, { Accounts: { Id: string; Name?: string; State: string }[] }]
        CreateAccount: [{ AccountName: string; Email: string }, { CreateAccountStatus: { AccountId: string } }]
        CloseAccount: [{ AccountId: string }, {}]
        ListPolicies: [{ Filter: string }, { Policies: ControlPolicy[] }]
        DescribePolicy: [{ PolicyId: string }, { Policy: { Content: string } }]
        CreatePolicy: [{ Type: PolicyType; Name: string; Description: string; Content: string }, { Policy: { PolicySummary: ControlPolicy } }]
        UpdatePolicy: [{ PolicyId: string; Content: string }, {}]
        DeletePolicy: [{ PolicyId: string }, {}]
        ListTargetsForPolicy: [{ PolicyId: string }, { Targets: { TargetId: string }[] }]
        AttachPolicy: [{ PolicyId: string; TargetId: string }, {}]
        DetachPolicy: [{ PolicyId: string; TargetId: string }, {}]
      }
      iam: OfUser & {
        ListUsers: [{ MaxItems?: number; Marker?: string }, { Users: User[]; IsTruncated: boolean; Marker?: string }]
        GetUser: [{ UserName?: string }, { User: User }]
        CreateUser: [{ UserName: string; Tags?: { Key: string; Value: string }[] }, { User: User }]
        DeleteUser: [{ UserName: string }, {}]
        ListGroupsForUser: [{ UserName: string }, { Groups: { GroupName: string }[] }]
        ListGroups: [{ Marker?: string }, { Groups: Group[]; IsTruncated: boolean; Marker?: string }]
        GetGroup: [{ GroupName: string; MaxItems?: number; Marker?: string }, { Group: Group; Users: User[]; IsTruncated: boolean; Marker?: string }]
        CreateGroup: [{ GroupName: string }, { Group: Group }]
        DeleteGroup: [{ GroupName: string }, {}]
        AddUserToGroup: [{ UserName: string; GroupName: string }, {}]
        RemoveUserFromGroup: [{ UserName: string; GroupName: string }, {}]
        ListAccessKeys: [{ UserName?: string }, { AccessKeyMetadata: AccessKey[] }]
        GetAccessKeyLastUsed: [{ AccessKeyId: string }, { AccessKeyLastUsed: { LastUsedDate?: Date; ServiceName: string; Region: string } }]
        CreateAccessKey: [{ UserName?: string }, { AccessKey: AccessKey & { SecretAccessKey: string } }]
        UpdateAccessKey: [{ UserName: string; AccessKeyId: string; Status: AccessKey['Status'] }, {}]
        DeleteAccessKey: [{ UserName?: string; AccessKeyId: string }, {}]
        ListOpenIDConnectProviders: [{}, { OpenIDConnectProviderList: { Arn: string }[] }]
        GetOpenIDConnectProvider: [{ OpenIDConnectProviderArn: string }, { Url: string; ClientIDList: string[]; CreateDate: Date; Tags: { Key: string; Value: string }[] }]
        DeleteOpenIDConnectProvider: [{ OpenIDConnectProviderArn: string }, {}]
        ListRoles: [{ Marker?: string }, { Roles: Role[]; IsTruncated: boolean; Marker?: string }]
        GetRole: [{ RoleName: string }, { Role: Role }]
        CreateRole: [{ RoleName: string; AssumeRolePolicyDocument: string; Description?: string; Tags?: { Key: string; Value: string }[] }, { Role: Role }]
        UpdateAssumeRolePolicy: [{ RoleName: string; PolicyDocument: string }, {}]
        DeleteRole: [{ RoleName: string }, {}]
        ListPolicies: [{ Marker?: string }, { Policies: ManagedPolicy[]; IsTruncated: boolean; Marker?: string }]
        GetPolicy: [{ PolicyArn: string }, { Policy: ManagedPolicy }]
        CreatePolicy: [{ PolicyName: string; PolicyDocument: string; Description?: string }, { Policy: ManagedPolicy }]
        DeletePolicy: [{ PolicyArn: string }, {}]
        ListPolicyVersions: [{ PolicyArn: string }, { Versions: PolicyVersion[] }]
        GetPolicyVersion: [{ PolicyArn: string; VersionId: string }, { PolicyVersion: PolicyVersion & { Document: string } }]
        CreatePolicyVersion: [{ PolicyArn: string; PolicyDocument: string; SetAsDefault: boolean }, { PolicyVersion: PolicyVersion }]
        SetDefaultPolicyVersion: [{ PolicyArn: string; VersionId: string }, {}]
        DeletePolicyVersion: [{ PolicyArn: string; VersionId: string }, {}]
        ListEntitiesForPolicy: [{ PolicyArn: string; PolicyUsageFilter?: string }, { PolicyUsers: { UserName: string }[]; PolicyRoles: { RoleName: string }[]; PolicyGroups: { GroupName: string }[] }]
      }
      sts: {
        GetCallerIdentity: [{}, { Account: string; Arn: string; UserId: string }]
      }
    }
    type ProviderWithoutUrl = { Id: string; Name: string; Issuer: string }
    type InstallationProvider = { Id: string; Name: string; Url: string }
    type SignInClient = { ProviderId: string; ClientId: string; Url: string; RedirectUri: string; HasSecret: boolean }
    /** A KMS key that will be deleted, or whose imported material expires. Without EndDate, it is deleted after its replicas. */
    type EndingRef = { Kind: string; End: Date }
    type Ending = {
      Kind: string; What: string; Node?: string; Account?: string; Region?: string; End: Date; RemainingSeconds: number
      State: 'well' | 'at risk' | 'remark'; Fails: string; Advice: string
    }
    type EndingKey = { KeyId: string; Name?: string; Description: string; KeyState: string; EndDate?: Date; LastUse?: { Operation: string; Time: Date }; TrackingStartDate?: Date }
    type PolicyType = 'KEY_POLICY' | 'IDENTITY_POLICY' | 'TRUST_POLICY' | ControlPolicy['Type']
    type ControlPolicy = {
      Id: string; Arn: string; Name: string; Description: string; AwsManaged: boolean
      Type: 'SERVICE_CONTROL_POLICY' | 'RESOURCE_CONTROL_POLICY'
    }
    /** Why a policy would be refused, or what in it never matches. Statements count from 1. Element is a text in the statement. */
    type PolicyFinding = { FindingType: 'ERROR' | 'WARNING'; Statement?: number; Element?: string; Text: string }
    /** A key in a cluster's HSMs. KeyId and Alias are those of the KMS key whose material it is. */
    type HsmKey = { Label: string; Id?: string; Class: string; Owner: string; KeyId?: string; Alias?: string }
    /** The material of a KMS key that a cluster lacks or lacked. Problem says why no backup brings it back. */
    type LostMaterial = { KeyId: string; Alias?: string; BackupId?: string; Problem?: string }
    /** A user of a cluster's HSMs. Locked is "inconsistent" if only some HSMs have locked it out. */
    type HsmUser = { Username: string; Role: string; Locked: 'true' | 'false' | 'inconsistent'; LockedOn: string[]; Mfa?: boolean; Approves?: boolean }
    /** Nodes of 0.4.0 answer only with Users. */
    type HsmUsers = {
      Users: HsmUser[]; QuorumValues?: { User: number; Quorum: number; Cluster: number }; TrustAnchors?: { Reference: string; Certificate: string }[]; MtlsEnforced?: boolean
    }
    /** A machine of `keyward serve` that runs HSMs. */
    type Machine = {
      Name: string; Label?: string; Address: string; State: 'ready' | 'away'; HsmIds: string[]
      Fault?: { Code: 'blocked' | 'wrong-address' | 'failing'; Message: string; Remedy: string }
    }
    /** Several words in Text must all occur. SortBy is a member of FoundKey, with "-" before it for descending order. */
    type FindKeys = {
      Text?: string; KeyStates?: string[]; CustomKeyStoreId?: string; Origins?: string[]; KeySpecs?: string[]; TagKey?: string; TagValue?: string
      SortBy?: string; MaxResults?: number; NextToken?: string
    }
    type InventoryRequest = { AsCsv?: boolean; AsRows?: boolean; WithAccess?: boolean; MaxResults?: number; NextToken?: string }
    type InventoryPage = { Csv?: string; Rows?: string[][]; Gaps?: { Message: string }[]; NextToken?: string }
    type FoundKey = {
      KeyId: string; Arn: string; Description: string; KeyState: KeyMetadata['KeyState']; Aliases?: string[]; Tags?: { TagKey: string; TagValue: string }[]
      KeySpec: KeyMetadata['KeySpec']; KeyUsage: KeyMetadata['KeyUsage']; Origin: KeyMetadata['Origin']
      MultiRegionConfiguration?: KeyMetadata['MultiRegionConfiguration']; CustomKeyStoreId?: string
      CreationDate: Date; DeletionDate?: Date; ValidTo?: Date; LastUse?: { Operation: string; Time: Date }
    }
    /** The calls of an operation by a principal on a day, such as "2026-07-31" (UTC). Refused ones are not part of Count. */
    type DayOfUse = { Day: string; PrincipalArn: string; Operation: string; Count: number; Refused: number; LastTime: Date }
    type DayOfActivity = { Day: string; UsedKeys: number; Count: number; Refused: number }
    type MinuteOfActivity = { Time: Date; Count: number; Refused: number }
    type Failures = { FirstTime: Date; LastTime: Date; SurgeTime?: Date; MayBeOlder: boolean; Refused: number }
    type RefusalReason = { CheckType: string; Explicit: boolean; Policies: RefusalPolicy[] }
    /** A guardrail has no PolicyDocument. */
    type RefusalPolicy = { PolicyName: string; PolicyDocument: string; DenyingStatements: number[] }
    type KeyName = { KeyId: string; Name: string }
    type Seal = { SealId: number; Kind: string; AddedTime?: Date; InUse: boolean }
    /** docs/doctor.schema.json describes these members. */
    type Diagnosis = {
      Id: string; Name: string; ConnectionState: string; ConnectionErrorCode?: string
      Links: Link[]; Findings: Finding[]; Repair: Step[]; Reached?: Evidence[]; Environment?: string; Unknown: Unknown[]
    }
    type Clients = { Failures: { State: 'broken' | 'at risk' | 'refused' | 'ended' }[]; Findings: Finding[]; Unknown?: Unknown[] }
    type Link = { Name: string; State: 'well' | 'at risk' | 'broken' | 'cut off' | 'busy' | 'unknown'; Label?: string; Text: string; Source?: string; At?: Date }
    type Unknown = { Link: string; Why: string; Remedy?: string; Optional?: boolean; Code?: string }
    type Finding = {
      Id: string; Severity: 'broken' | 'at risk'; Link: string; Sentence: string; KeyId?: string; KeyAlias?: string; Evidence: Evidence[]
      Repair: Step[]; Guide: string; Runbook?: string; Manual?: string
    }
    type Check = { Name: string; Label?: string; State: string; Text: string; Manual?: string; Repair?: Step[] }
    type Evidence = { Source: string; At?: Date; Text: string }
    type Step = { Purpose: string; PasswordFile?: string; Command?: string; Cost?: string; Deletes?: boolean; Interrupts?: boolean; Waits?: boolean; Tidies?: boolean; Fixable?: boolean; Calls?: Call[]; Configure?: string; Approve?: string }
    type Call = { Service: string; Operation: string; Input: Record<string, unknown> }
    type Subnet = { SubnetId: string; VpcId: string; AvailabilityZone: string; CidrBlock: string; AvailableIpAddressCount: number; Tags: { Key: string; Value: string }[] }
    type Vpc = { VpcId: string; CidrBlock: string; IsDefault: boolean; State: string; Tags: { Key: string; Value: string }[] }
    type NetworkInterface = {
      NetworkInterfaceId: string; PrivateIpAddress: string; Description: string; Status: string; SubnetId: string; RequesterManaged: boolean
      Groups: { GroupId: string; GroupName: string }[]
    }
    type SecurityGroup = { GroupId: string; GroupName: string; GroupDescription: string; VpcId: string }
    /** Without ports, a rule is for all of them. */
    type SecurityGroupRule = {
      SecurityGroupRuleId: string; GroupId: string; IsEgress: boolean; IpProtocol: string; FromPort?: number; ToPort?: number
      CidrIpv4?: string; ReferencedGroupInfo?: { GroupId: string }; Description?: string
    }
    type IpPermission = { IpProtocol: string; FromPort?: number; ToPort?: number; UserIdGroupPairs?: { GroupId: string }[]; IpRanges?: { CidrIp: string }[] }
    type PortRange = { From: number; To: number }
    type AclEntry = { RuleNumber: number; Protocol: string; RuleAction: string; Egress: boolean; CidrBlock: string; PortRange?: PortRange }
    type NetworkAcl = { NetworkAclId: string; VpcId: string; Entries: AclEntry[]; Associations: { NetworkAclAssociationId: string; SubnetId: string }[] }
    type User = { Arn: string; Tags?: { Key: string; Value: string }[]; Path: string; UserName: string; CreateDate: Date; PermissionsBoundary?: { PermissionsBoundaryArn: string } }
    /** LastTime is the last use of one of the user's access keys. */
    type UserActivity = { UserName: string; Groups: string[]; Administrator: boolean; LastTime?: Date; LastService?: string }
    /** The first step of a user or role towards all permissions. */
    type Administrator = {
      PrincipalArn: string; TargetArn?: string; PolicyName?: string; GroupName?: string; Conditional: boolean
      Way: 'OwnPolicies' | 'EditPolicy' | 'JoinGroup' | 'Promote' | 'Appoint' | 'AssumeRole' | 'CreateAccessKey' | 'ChangeTrust'
    }
    type TrustedEntity = { RoleName: string; Principal: string; ActionName: string; Denied: boolean; Conditional: boolean; Statements: number[] }
    type Group = { Arn: string; GroupName: string; CreateDate: Date }
    type Role = {
      Arn: string; Path: string; RoleName: string; CreateDate: Date; Description?: string; MaxSessionDuration: number; AssumeRolePolicyDocument: string
      PermissionsBoundary?: { PermissionsBoundaryArn: string }; Tags?: { Key: string; Value: string }[]
    }
    type AccessKey = { AccessKeyId: string; Status: 'Active' | 'Inactive'; CreateDate: Date }
    type ManagedPolicy = { Arn: string; PolicyName: string; Path: string; Description?: string; DefaultVersionId: string; AttachmentCount: number; PermissionsBoundaryUsageCount: number; CreateDate: Date }
    type PolicyVersion = { VersionId: string; IsDefaultVersion: boolean; CreateDate: Date }
    /** IAM's operations on the policies of a user, role or group, which has its name in place of *. */
    type PolicyOperations = {
      'List*Policies': [{}, { PolicyNames: string[] }]
      'ListAttached*Policies': [{}, { AttachedPolicies: { PolicyName: string; PolicyArn: string }[] }]
      'Get*Policy': [{ PolicyName: string }, { PolicyDocument: string }]
      'Put*Policy': [{ PolicyName: string; PolicyDocument: string }, {}]
      'Delete*Policy': [{ PolicyName: string }, {}]
      'Attach*Policy': [{ PolicyArn: string }, {}]
      'Detach*Policy': [{ PolicyArn: string }, {}]
    }
    type UserOperation<Name extends string> = Name extends `${infer Verb}*${infer Noun}` ? `${Verb}User${Noun}` : never
    type OfUser = { [Name in keyof PolicyOperations as UserOperation<Name>]: [PolicyOperations[Name][0] & { UserName: string }, PolicyOperations[Name][1]] }
    /** What a statement or grant allows a principal to do with a key. */
    interface Scope {
      Account: string; AccountName: string; Region: string; Keys: number; KeyStores: number; FailedCalls: number
      UnusableKeyStores?: { Id: string; Name: string; Problem: string }[]
    }
    type LockedKey = { KeyArn: string; Alias: string; DeletedPrincipals?: string[] }
    type KeyAccess = { PrincipalArn: string; Actions: string[]; By: string; PolicyName?: string; GrantId?: string; Conditional: boolean }
    type Service = keyof Services
    type Name<S extends Service> = keyof Services[S] & string
    type Input<S extends Service, N extends Name<S>> = Services[S][N] extends [infer I extends object, any] ? I : never
    type Output<S extends Service, N extends Name<S>> = Services[S][N] extends [any, infer O] ? Present<O> : never
    /** An operation with its input: it can be called, and shown as a command. */
    type Operation<S extends Service, N extends Name<S>> = { service: S; name: N; input: Input<S, N> }
    type KeyStore = Output<'kms', 'DescribeCustomKeyStores'>['CustomKeyStores'][0]
    type Cluster = Output<'cloudhsmv2', 'DescribeClusters'>['Clusters'][0]
    type Backup = Output<'cloudhsmv2', 'DescribeBackups'>['Backups'][0]
    type KeyMetadata = Output<'kms', 'DescribeKey'>['KeyMetadata']
    type AnyOperation = { service: Service; name: string; input: object }
  }
}
