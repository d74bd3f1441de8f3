"""An ordinary sentence in each of the scripts whose letters carry marks or joiners."""

import unicodedata

SENTENCES = {
    "Hindi": "मैंने हिन्दी की किताबें ज़रूर पढ\u093cीं और स्त्रियों को दीं",
    "Marathi": "दुसर्\u200dया दिवशी परीक्षा झाली",
    "Bengali": "আমি বাংলা\u09df গান গাই আর র\u200d্যাকে বই রাখি",
    "Punjabi": "ਮੈਂ ਪੰਜਾਬੀ ਵਿੱਚ ਕਿਤਾਬਾਂ ਪੜ੍ਹਦਾ ਹਾਂ",
    "Tamil": "நான் தமிழ் மொழியில் பாடல் எழுதுகிறேன்",
    "Telugu": "నేను తెలుగు పుస్తకం ఆన్\u200cలైన్ చదువుతాను",
    "Kannada": "ನಾನು ಕನ್ನಡ ಪುಸ್ತಕವನ್ನು ಪ್ರೀತಿಸುತ್ತೇನೆ",
    "Malayalam": "അവന്\u200d മലയാളം പുസ്തകം വായിച്ചു",
    "Sinhala": "මම ශ්\u200dරී ලංකාවේ පොත් කියවමි",
    "Thai": "ฉันดื่มน้ำที่บ้านแล้วทำงานต่อ",
    "Lao": "ຂ້ອຍດື່ມນ້ຳຢູ່ເຮືອນ",
    "Khmer": "ខ្ញុំ\u200bអាន\u200bសៀវភៅ\u200bភាសា\u200bខ្មែរ",
    "Myanmar": "ကျွန်ုပ် မြို့ထဲမှာ စာအုပ် ဖတ်လို့ ပျော်တယ်",
    "Tibetan": "ངས་ལས་ཀ་བསྒྲུབས་ཟིན།",
    "Arabic": "كَتَبَ الْمُعَل\u0651\u0650مُ الدَّرْسَ",
    "Persian": "می\u200cخواهم کتاب\u200cها را بخوانم",
    "Hebrew": "ה\u05b7ש\u05bc\u05c1\u05b8\u0596מַיִם יָפִים הַיּוֹם",
    "Vietnamese": unicodedata.normalize("NFD", "Tôi đọc truyện tiếng Việt ở trường"),
    "Korean": unicodedata.normalize("NFD", "나는 한글 책을 읽는다"),
}


def as_drawn(text: str) -> str:
    """Return a text as the dashboard draws it: unchanged, except that Hangul is composed."""
    has_jamo = any("\u1100" <= char <= "\u11ff" for char in text)
    return unicodedata.normalize("NFC", text) if has_jamo else text
