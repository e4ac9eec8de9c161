#include "textflag.h"

// The kernel passes the number of the signal in R0, and restores all registers afterwards.
TEXT trap<>(SB), NOSPLIT|NOFRAME, $0
	MOVD $·trappedSignal(SB), R16
	STLRW R0, (R16)
	MOVD $·runtimeHandler(SB), R16
	MOVD (R16), R16
	JMP  (R16)

TEXT ·trapAddress(SB), NOSPLIT, $0-8
	MOVD $trap<>(SB), R0
	MOVD R0, ret+0(FP)
	RET
