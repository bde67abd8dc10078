// A stand-in for the header of AWS's package cloudhsm-pkcs11, with the names that AWS's sample programs use.

// These have AWS's numbers and layouts.
#define CKM_CLOUDHSM_AES_GCM 0x80001087UL
#define CKM_CLOUDHSM_AES_KEY_WRAP_NO_PAD 0x80002109UL
#define CKM_CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD 0x8000210aUL
#define CKM_CLOUDHSM_AES_KEY_WRAP_ZERO_PAD 0x8000216fUL
#define CKM_CLOUDHSM_SP800_108_COUNTER_KDF 0x80000001UL
#define CKM_SP800_108_COUNTER_KDF CKM_CLOUDHSM_SP800_108_COUNTER_KDF

enum { SP800_108_DKM_LENGTH_SUM_OF_KEYS = 1 };
enum { SP800_108_COUNTER_FORMAT = 4, SP800_108_PRF_LABEL, SP800_108_PRF_CONTEXT, SP800_108_DKM_FORMAT };

typedef struct { CK_ULONG ulWidthInBits; } CK_SP800_108_COUNTER_FORMAT;
typedef struct { CK_ULONG dkmLengthMethod, ulWidthInBits; } CK_SP800_108_DKM_LENGTH_FORMAT;
typedef struct { CK_ULONG type; void *pValue; CK_ULONG ulValueLen; } CK_PRF_DATA_PARAM;
typedef struct { CK_ULONG prftype, ulNumberOfDataParams; CK_PRF_DATA_PARAM *pDataParams; } CK_SP800_108_KDF_PARAMS;

// AWS's number is not known. The standard's is for the same function of ANSI X9.63.
#define CKD_CLOUDHSM_X963_SHA256_KDF CKD_SHA256_KDF
